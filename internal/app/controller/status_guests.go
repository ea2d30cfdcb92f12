package controller

import (
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/controller/records"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/verdict"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/runbooks"
)

// A guest that should run after pxrun's work, and does not, is a problem until it runs again. Only the readers in this file
// report it outside a run. It is not among the health checks, because an upgrade, a resume or a rollback may be its repair.

// guestRecordRead is the read of the record of the guests, which travels with the first command on each node.
type guestRecordRead struct {
	lookout *records.Lookout
	index   int
}

func addGuestRecordRead(lookout *records.Lookout) guestRecordRead {
	lookout.ExtraReads = append(lookout.ExtraReads, verdict.ReadRecord())
	return guestRecordRead{lookout, len(lookout.ExtraReads) - 1}
}

// text returns the record, preferably as a quorate node has it.
func (r guestRecordRead) text(nodes []pve.NodeReport) (text []byte, from string) {
	for _, n := range append(lists.Filter(nodes, func(n pve.NodeReport) bool { return n.Quorate }), nodes...) {
		if answers := r.lookout.Answers[n.Name]; len(answers) > r.index && answers[r.index].Exit == 0 {
			return answers[r.index].Stdout, n.Name
		}
	}
	return nil, ""
}

// findGuestsDown returns a finding for each difference. Without a record it reads nothing.
func (m *Monitor) findGuestsDown(
	ctx context.Context, read guestRecordRead, r health.Report, nodes []string, connect engine.Connect, policy checks.Policy,
) []pve.Finding {
	ctx, cancel := m.withTimeout(ctx)
	defer cancel()
	text, from := read.text(r.Nodes)
	down, err := verdict.Compare(ctx, text, from, nodes, connect, policy)
	if err != nil {
		return []pve.Finding{{
			Severity: pve.Warning, Check: "records", Subject: "guests", Look: "cat " + asfound.File,
			Saw: "cannot verify that the guests run that were running before pxrun's last work: " + summary.Gist(transport.Explain(err)),
		}}
	}
	duringRun := slices.ContainsFunc(r.Findings, func(f pve.Finding) bool { return f.Check == "run" })
	isAbandoned := func(v verdict.Verdict) bool {
		return v.Excuse == v.Held().Excuse && m.hasGivenUp(r.States.Of(v.Found.Home))
	}
	down = lists.Filter(down, func(v verdict.Verdict) bool {
		return isDifference(v, duringRun) || isAbandoned(v) || v.Excuse == verdict.Problem(v.Guest).Name() // Status lists accepted problems too.
	})
	return lists.Map(down, func(v verdict.Verdict) pve.Finding {
		g, problem := v.Result(r.Cluster), verdict.Problem(v.Guest)
		f := pve.Finding{Severity: pve.Critical, Node: g.Node, Check: problem.Check, Fault: problem, Saw: g.Guest + " should run, but is down: " + g.Why}
		if isAbandoned(v) { // The exit status keeps saying that its node is out of service, whose return starts it.
			f.Severity = pve.Warning
		}
		if remedy := summary.RemedyOf(g, r.States.Of(g.Node)); remedy.Lead != "" {
			f.Remedy = strings.ToLower(remedy.Lead[:1]) + remedy.String()[1:]
		}
		return f
	})
}

// hasGivenUp reports whether the run that has drained a node has failed or was killed. Until then, the guests that it
// has shut down are down on purpose.
func (m *Monitor) hasGivenUp(n nodestate.Node) bool {
	store, err := m.c.Store()
	if err != nil || n.Run == "" || n.Running || n.Manual {
		return false
	}
	run, err := store.Info(n.Run)
	return err == nil && (run.Ended == nil || notify.Failure(run.Ended.Status))
}

// isDifference reports whether a guest is a problem now. An unknown cause fails only one run, but stays a problem.
// While a run works on the cluster, its migrations and shutdowns are not.
func isDifference(v verdict.Verdict, duringRun bool) bool {
	withItsNode := v.Found.Stops && (v.Cause == asfound.NodeDown || v.Cause == asfound.Offline)
	isWork := withItsNode || slices.Contains([]asfound.Cause{asfound.Pxrun, asfound.Migration, asfound.Busy, asfound.Restart}, v.Cause)
	if duringRun && isWork && v.Failure == "" && !v.HAGaveUp() {
		return false
	}
	return v.Difference || v.Cause == asfound.Unknown && v.Found.Reported && v.Excuse == ""
}

// DescribeGuestsDown names the unaccepted differences of a cluster; "" if there is none. duringRun says that another run may be
// working on the cluster. The text has no measured values, so it stays the same while they last.
func (c *Controller) DescribeGuestsDown(ctx context.Context, net Network, doc *runbooks.Document, r Request, duringRun bool) string {
	cluster, found := doc.Site.Cluster(r.Cluster)
	if !found {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, reportWithin)
	defer cancel()
	policy := c.AcceptedProblems(doc, r)
	down, err := verdict.Read(ctx, cluster.Nodes, net.Conn, policy)
	if err != nil {
		return "cannot verify that the guests of cluster " + cluster.Name + " run"
	}
	var differences summary.Outages
	for _, v := range down {
		if isDifference(v, duringRun) && !policy.Allows(verdict.Problem(v.Guest)) {
			differences = append(differences, summary.Outage{GuestDown: v.Result(cluster.Name)})
		}
	}
	return differences.Text()
}
