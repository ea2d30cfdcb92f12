package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/controller"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/report"
	"github.com/pxrun/pxrun/internal/transport"
	"github.com/spf13/cobra"
)

// statusOptions are the flags of status.
type statusOptions struct {
	site    siteOptions
	network networkOptions
	cluster string

	watch, prometheus bool
	every             time.Duration
}

func newStatusCommand(a *app) *cobra.Command {
	var o statusOptions
	cmd := &cobra.Command{
		Use: "status [PATH...]", Short: "Show the health of a cluster", GroupID: groupLook,
		Long: long(`Reads each node of a cluster in one round trip. Shows membership, votes and how many failures they tolerate, links, services, HA,
Ceph, storages, guests, and what runs left in place. Each problem comes with a command to inspect it and a fix. Nothing is
changed. --json writes the report as one object, --prometheus writes metrics, and --watch refreshes until interrupted.

The exit status is 1 if a finding is critical (✗). Otherwise it is 7 if a node is out of service, maintenance is in effect, or any
run has temporary changes in place. Other warnings do not affect it.`, exitOK, exitFailed, exitUnreachable, exitLeft, exitInterrupted),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.site.paths = args
			if o.watch && (o.prometheus || a.global.json) {
				return invalid("--watch cannot be combined with --json or --prometheus")
			}
			if o.prometheus && a.global.json {
				return invalid("--json and --prometheus exclude each other")
			}
			return runStatus(cmd.Context(), a, o)
		},
	}
	f := cmd.Flags()
	o.site.flags(f)
	o.network.flags(f)
	f.BoolVarP(&o.watch, "watch", "w", false, "refresh until interrupted")
	f.DurationVar(&o.every, "every", 5*time.Second, "the refresh interval of --watch, at least 1s")
	f.BoolVar(&o.prometheus, "prometheus", false, "write metrics in the Prometheus text format")
	f.StringVar(&o.cluster, "cluster", "", "the cluster to look at, if the site has more than one")
	return cmd
}

func runStatus(ctx context.Context, a *app, o statusOptions) (err error) {
	ctx, stop := interruptible(ctx, a.Streams)
	defer stop()
	o.site.secretsOf = []string{} // none but the inventory's must be there
	doc, err := a.load(ctx, o.site, true)
	if err != nil {
		return err
	}
	cluster, err := controller.ChooseCluster(doc, o.cluster)
	if err != nil {
		return err
	}
	net, err := a.network(ctx, doc, o.network, a.note)
	if err != nil {
		return err
	}
	defer func() {
		if closed := net.Close(); err == nil {
			err = closed
		}
	}()
	s := &statusReader{a: a, conn: net.Conn, nodes: cluster.Nodes, wanted: pve.WantedCluster(cluster, doc.Site)}
	if o.watch {
		return a.watchStatus(ctx, s, o)
	}
	r, left, err := s.read(ctx)
	if err != nil {
		return err
	}
	if o.prometheus {
		err = a.showMetrics(r)
	} else {
		err = a.showStatus(r, left)
	}
	if err != nil {
		return err
	}
	return exitWith(statusCode(r, left))
}

// statusReader reads the state of a cluster, again and again over the same connections.
type statusReader struct {
	a      *app
	conn   func(ctx context.Context, host string) (transport.Conn, error)
	nodes  []string
	wanted pve.Wanted
}

func (s *statusReader) read(ctx context.Context) (health.Report, []event.Pending, error) {
	snapshot := health.Read(ctx, s.nodes, s.conn)
	if ctx.Err() != nil {
		return health.Report{}, nil, context.Cause(ctx)
	}
	snapshot.Dead = func(run, controller string) bool {
		return s.a.controller(networkOptions{}).Gone(engine.Owner{Run: run, Controller: controller})
	}
	left, err := s.a.leftOn(s.nodes)
	return health.Judge(snapshot, s.wanted).Folded(), left, err
}

// leftOn are the temporary changes that runs of this controller have left on hosts.
func (a *app) leftOn(hosts []string) ([]event.Pending, error) {
	store, err := a.store()
	if err != nil {
		return nil, err
	}
	pending, err := store.Pending()
	return slices.DeleteFunc(pending, func(p event.Pending) bool { return !slices.Contains(hosts, p.Undo.Host) }), err
}

func (a *app) showStatus(r health.Report, left []event.Pending) error {
	out := a.secrets.Writer(a.Out)
	if a.global.json {
		err := report.WriteObject(out, struct {
			Type string `json:"type"`
			health.Report
			Left []event.Pending `json:"left,omitempty"`
		}{"status", r, left})
		return errors.Join(err, out.Close())
	}
	err := a.writeStatus(out, r, left)
	return errors.Join(err, out.Close())
}

// showMetrics writes the report for Prometheus.
func (a *app) showMetrics(r health.Report) error {
	out := a.secrets.Writer(a.Out)
	return errors.Join(report.Metrics(out, r), out.Close())
}

func (a *app) writeStatus(out io.Writer, r health.Report, left []event.Pending) error {
	err := report.Status(out, r, a.look())
	for i, p := range left {
		if i == 0 {
			_, _ = fmt.Fprintln(out, "\nTemporary changes (if their run has ended, revert them with pxrun release):")
		}
		_, _ = fmt.Fprintln(out, a.look().Hang(fmt.Sprintf("  %s  %s (run %s)", p.Subject(), report.Clean(p.Undo.Describe()), p.Run)))
	}
	return err
}

// statusCode is the exit status for a report, and for what runs have in place.
func statusCode(r health.Report, left []event.Pending) int {
	answered := slices.ContainsFunc(r.Nodes, func(n pve.NodeReport) bool { return n.Error == "" })
	out := slices.ContainsFunc(r.Findings, func(f pve.Finding) bool { return f.Check == "service" || f.Check == "maintenance" })
	critical := slices.ContainsFunc(r.Findings, func(f pve.Finding) bool { return f.Severity == pve.Critical })
	switch {
	case !answered:
		return exitUnreachable
	case critical:
		return exitFailed
	case out || len(left) > 0:
		return exitLeft
	default:
		return exitOK
	}
}
