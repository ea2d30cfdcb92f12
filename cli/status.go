package cli

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strings"
	"time"

	"github.com/pxrun/pxrun/cli/internal/output"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/pve/behind"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/spf13/cobra"
)

// overviewTimeout leaves a node time to report that pmxcfs and Ceph hang.
const overviewTimeout = 30 * time.Second

// statusOptions are the flags of status.
type statusOptions struct {
	site    siteOptions
	network networkOptions
	cluster controller.ClusterChoice
	accept  []string

	failures, updates bool
	noReadiness       bool
	watch, prometheus bool
	every, timeout    time.Duration
}

func newStatusCommand(a *app) *cobra.Command {
	var o statusOptions
	cmd := &cobra.Command{
		Use: "status [PATH...]", Short: "Show cluster health, pending updates and missing backups",
		Long: long(`Shows the health of a cluster without changing anything: membership, quorum, the number of node failures that the
cluster tolerates, links, services, HA, Ceph, storages, guests, and temporary changes made by runs. Each problem has a
name, a command to inspect it, and a fix.

The report also lists routine maintenance: pending and security updates, required reboots, expiring certificates and
subscriptions, and missing backups. It ends with the readiness: whether pxrun could now install an update that needs a
reboot, even if none is pending.

--failures shows instead what happens after the loss of each node, location, corosync link, shared storage and the
QDevice.

--updates shows instead which nodes, guests and other hosts are behind: their pending updates, the age of their package
lists, a due restart, and when pxrun last patched them. Only this flag runs a command inside guests. It writes nothing.
The exit status is then 2 if a machine is behind, and otherwise 4 if a machine is unknown. -v lists the packages.

--json prints the report as one object.

For a site with several clusters, or a folder whose subfolders are sites, pxrun shows one line per cluster. --cluster
takes names and patterns, such as 'prod-*' or '*,!test'.

The exit status is 1 if a finding is critical (✗). Otherwise it is 7 if a node is out of service, maintenance is in
effect, or any run has temporary changes in place. With several clusters, the worst result sets the exit status.

The exit status ignores other warnings, routine maintenance, readiness, the predictions of --failures, accepted
problems, and settings that are "configured but not in effect".`, exitOK, exitFailed, exitChanges, exitUnreachable, exitLeft, exitInterrupted),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.site.paths = args
			if o.watch && (o.prometheus || a.global.json) {
				return invalid("--watch cannot be combined with --json or --prometheus")
			}
			if o.prometheus && a.global.json {
				return invalid("--json cannot be combined with --prometheus")
			}
			if o.failures && (o.watch || o.prometheus) {
				return invalid("--failures cannot be combined with --watch or --prometheus")
			}
			if o.updates && (o.watch || o.prometheus || o.failures) {
				return invalid("--updates cannot be combined with --watch, --prometheus or --failures")
			}
			if o.timeout < 0 {
				return invalid("--timeout must not be negative")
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
	f.BoolVar(&o.noReadiness, "no-readiness", false, "do not check if the cluster is ready for updates with a reboot; pxrun then sends only one request to each node")
	f.BoolVar(&o.failures, "failures", false, "show what happens to quorum, storage and guests after each single failure")
	f.BoolVar(&o.updates, "updates", false, "show the pending updates of each node, guest and other host")
	clusterFlag(f, &o.cluster)
	acceptFlag(f, &o.accept)
	f.DurationVar(&o.timeout, "timeout", 0, "how long to wait for the nodes of a cluster (default "+overviewTimeout.String()+" for several clusters); "+
		"with --updates, for each machine (default "+humanize.Span(behind.DefaultLimit)+")")
	return cmd
}

func runStatus(ctx context.Context, a *app, o statusOptions) (err error) {
	ctx, stop := interruptible(ctx, a.Streams)
	defer stop()
	if o.prometheus {
		a.console.waits.Close()
	}
	r := o.site.request(a)
	r.Cluster, r.Lab = o.cluster.One(), o.network.lab
	r.Accept = o.accept
	sites := controller.FindSites(r)
	s := statusReader{Monitor: a.controller(o.network).Monitor(sites...), cluster: strings.Join(o.cluster, ","), several: sites[0].Name != ""}
	s.Readiness = !o.noReadiness
	s.Failures = o.failures
	if r.Cluster == "" {
		s.Clusters = o.cluster
	}
	defer func() { err = cmp.Or(err, s.Close()) }()
	if o.updates {
		s.Timeout = o.timeout
		return a.showUpdates(ctx, s)
	}
	if !s.several {
		clusters, err := s.Open(ctx)
		if err != nil {
			return err
		}
		s.several = clusters > 1 || len(s.Clusters) > 0
	}
	if s.Timeout = o.timeout; s.several {
		s.Timeout = cmp.Or(o.timeout, overviewTimeout)
	}
	if o.watch {
		return a.watchStatus(ctx, s, o)
	}
	if o.failures && !a.global.json {
		return a.showFailures(ctx, s)
	}
	if s.several && !o.prometheus && !a.global.json {
		return a.streamOverview(ctx, s)
	}
	if !o.prometheus && !a.global.json {
		return a.streamStatus(ctx, s)
	}
	all, err := s.read(ctx, nil)
	if err != nil {
		return err
	}
	out := a.secrets.Writer(a.Out)
	if o.prometheus {
		err = report.Metrics(out, reportClusters(all)...)
	} else {
		err = writeStatusObjects(out, all)
	}
	return cmp.Or(errors.Join(err, out.Close()), exitWith(controller.StatusCode(all)))
}

// streamStatus writes the health of one cluster without waiting for its readiness.
func (a *app) streamStatus(ctx context.Context, s statusReader) error {
	var writeErr error
	s.BeforeReadiness = func(status controller.ClusterStatus) {
		if status.Err == nil {
			out := a.secrets.Writer(a.Out)
			writeErr = errors.Join(a.writeStatus(out, status.Report, status.Left), out.Close())
		}
	}
	all, err := s.read(ctx, nil)
	if err != nil {
		return err
	}
	if !s.Readiness {
		s.BeforeReadiness(all[0])
	}
	return cmp.Or(writeErr, a.writeReadiness(a.Out, all[0].Report), exitWith(controller.StatusCode(all)))
}

// showFailures writes the table of failures of each cluster.
func (a *app) showFailures(ctx context.Context, s statusReader) error {
	s.Readiness = false
	all, err := s.read(ctx, nil)
	if err != nil {
		return err
	}
	err = output.Masked(a.Out, &a.secrets, a.look(), func(w io.Writer, l report.Look) error {
		l.Whole = a.level() >= report.Verbose
		return report.Failures(w, reportClusters(all), l)
	})
	return cmp.Or(err, exitWith(controller.StatusCode(all)))
}

func (a *app) writeReadiness(out io.Writer, r health.Report) error {
	return output.Masked(out, &a.secrets, a.look(), func(w io.Writer, l report.Look) error {
		l.Whole = a.level() >= report.Verbose
		return report.Readiness(w, r, l)
	})
}

// statusReader is the monitor of a command line.
type statusReader struct {
	*controller.Monitor
	cluster string
	several bool // each cluster is one line
}

// read returns at least one status, or the error that ends the command.
func (s statusReader) read(ctx context.Context, ready func(controller.ClusterStatus)) ([]controller.ClusterStatus, error) {
	all := s.Read(ctx, ready)
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case len(all) == 0:
		return nil, invalid("no site declares a cluster %q", s.cluster)
	case !s.several:
		return all, all[0].Err
	}
	return all, nil
}

func writeStatusObjects(out io.Writer, all []controller.ClusterStatus) error {
	for _, s := range all {
		object := struct {
			Type  string `json:"type"`
			Site  string `json:"site,omitempty"`
			Error string `json:"error,omitempty"`
			*health.Report
			Left []event.Pending `json:"left,omitempty"`
		}{Type: "status", Site: s.Site, Report: &s.Report, Left: s.Left}
		if s.Err != nil {
			object.Type, object.Error, object.Report = "status_error", s.Err.Error(), nil
		}
		if err := report.WriteObject(out, object); err != nil {
			return err
		}
	}
	return nil
}

func (a *app) writeStatus(out io.Writer, r health.Report, left []event.Pending) error {
	err := output.Masked(out, &a.secrets, a.look(), func(w io.Writer, l report.Look) error {
		l.Whole = a.level() >= report.Verbose
		return errors.Join(report.Status(w, r, l), report.TemporaryChanges(w, r.States, left, l))
	})
	return cmp.Or(err, a.writeReadiness(out, r))
}

func reportClusters(all []controller.ClusterStatus) []report.Cluster {
	clusters := make([]report.Cluster, len(all))
	for i, s := range all {
		clusters[i] = report.Cluster(s)
	}
	return clusters
}

func (a *app) overview() *output.Overview {
	return &output.Overview{Look: a.look(), Secrets: &a.secrets}
}

// streamOverview writes a line for each cluster as it is read.
func (a *app) streamOverview(ctx context.Context, s statusReader) error {
	var all []controller.ClusterStatus
	var readErr error
	writeErr := a.overview().Stream(a.Out, func(ready func(report.Cluster)) {
		all, readErr = s.read(ctx, func(status controller.ClusterStatus) { ready(report.Cluster(status)) })
	})
	staleErr := output.Masked(a.Out, &a.secrets, a.look(), func(w io.Writer, l report.Look) error {
		return report.StaleAcceptances(w, reportClusters(all), l)
	})
	return cmp.Or(readErr, writeErr, staleErr, exitWith(controller.StatusCode(all)))
}
