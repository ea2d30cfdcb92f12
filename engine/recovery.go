package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/salvage"
)

// A recovery rebuilds a lost cluster from the site and its backups. It continues past failures, and collects them as
// setbacks. This file builds its final report. A task whose arguments implement guestReporter reads the state
// of the guests, and the engine adds the setbacks and the commands to run next (salvage.NextStep).

// guestReporter has one method, Close, which closes nothing: it builds the closing report on the guests.
type guestReporter = salvage.FinalReporter

// recovery builds the final report of a run that rebuilds a lost cluster. The report lists the state of each guest,
// the skipped work, and the commands with which to continue.
type recovery struct {
	run    *run
	report *salvage.Report // nil if the run is not a recovery, or was stopped
}

// recoveryReporters returns the selected tasks that can produce the final report of a recovery.
func (b *book) recoveryReporters() []*node {
	if !b.usesKeepGoing() || b.rb.Cluster == nil {
		return nil
	}
	return lists.Filter(b.selectedTasks(), func(n *node) bool {
		_, reports := n.task.Module.NewArgs().(guestReporter)
		return reports
	})
}

// readReport stores the report of the first task that produces one.
func (c *recovery) readReport(ctx context.Context) {
	r := c.run
	reporters := r.b.recoveryReporters()
	if len(reporters) == 0 || r.interruption(ctx) != nil { // This is no recovery, or it was stopped.
		return
	}
	ctx, cancel := r.limitFinalReads(ctx)
	defer cancel()
	r.e.dropAllCachedReads()
	for _, n := range reporters {
		readOnly := &target{e: r.e, b: r.b, n: n, hosts: r.b.inventory(r.b.rb.Cluster.Nodes), run: r}
		args, _ := n.argumentsOf(r.e.scope(r.b, n, &readOnly.hosts[0], nil, r.results.view()))
		reporter, known := args.(guestReporter)
		if !known {
			continue
		}
		var report *salvage.Report
		if err := guard(n.spec.Name, func() error { report = reporter.Close(ctx, readOnly); return nil }); err != nil {
			report = &salvage.Report{Unread: err.Error()}
		}
		if report != nil {
			r.b.completeRecoveryReport(n, report)
			c.report = report
			return
		}
	}
}

// completeRecoveryReport adds the pxrun commands to run next, and the failures that do not concern a single guest.
func (b *book) completeRecoveryReport(n *node, report *salvage.Report) {
	for i, g := range report.Guests {
		if g.Refusal != nil {
			report.Guests[i].Next = b.commandsForRefusal(n, g.Refusal)
		}
	}
	for i, way := range report.ByHand { // the remaining manual steps
		if way.Node == "" && way.Command != "" { // A command without a node is for pxrun, and needs its flags.
			// Of the user's --arg values, only "runbook" applies to other commands too. It says where the guests are declared.
			runbookArgument := lists.Filter(b.rb.Given, func(given string) bool { return argumentName(given) == "runbook" })
			report.ByHand[i].Command += b.commandFlags(runbookArgument)
		}
	}
	b.addSetbacksToReport(report)
}

// addSetbacksToReport lists the skipped work. Equal failures on several hosts become one entry.
func (b *book) addSetbacksToReport(report *salvage.Report) {
	for _, s := range b.setbacks().All() {
		if s.Refusal != nil { // It is listed with its guest.
			continue
		}
		alike := func(p salvage.Problem) bool { return p.Subject == s.Subject && p.Why == s.Why }
		i := slices.IndexFunc(report.LeftOut, alike)
		if i < 0 {
			i = len(report.LeftOut)
			report.LeftOut = append(report.LeftOut, salvage.Problem{Subject: s.Subject, Why: s.Why})
		}
		if s.Host != "" {
			report.LeftOut[i].Hosts = append(report.LeftOut[i].Hosts, s.Host)
			slices.Sort(report.LeftOut[i].Hosts)
		}
		// A new run is advised only if at least one such setback exists.
		report.Again = salvage.NextStep{Text: "fix the cause or correct the site's files, then run", Command: b.rerunCommand()}
	}
}
