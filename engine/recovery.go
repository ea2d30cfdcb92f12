package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/salvage"
)

// A recovery is a run that rebuilds a lost cluster from the site and its backups. If a guest cannot be restored, or a storage
// cannot be created, the run records a setback and continues. In the end the user needs to know which guests are back, what was
// skipped, and what to type next. This file builds that final report.

// recovery holds the final report of a run.
type recovery struct {
	run    *run
	report *salvage.Report // nil if the run is not a recovery, or was stopped
}

// recoveryReporters returns the selected tasks that can report the state of the guests. Only a recovery has any.
func (b *book) recoveryReporters() []*node {
	if !b.usesKeepGoing() || b.rb.Cluster == nil {
		return nil
	}
	return lists.Filter(b.selectedTasks(), func(n *node) bool {
		_, canReport := n.task.Module.NewArgs().(salvage.FinalReporter)
		return canReport
	})
}

// readReport takes the first report on the guests that a task produces, completes it, and stores it in c.report.
func (c *recovery) readReport(ctx context.Context) {
	r := c.run
	reporters := r.b.recoveryReporters()
	if len(reporters) == 0 || r.interruption(ctx) != nil {
		return
	}
	ctx, cancel := r.limitFinalReads(ctx)
	defer cancel()
	r.e.dropAllCachedReads()
	for _, n := range reporters {
		if report := r.readGuestReport(ctx, n); report != nil {
			r.b.addCommandsToReport(n, report)
			r.b.addSetbacksToReport(report)
			c.report = report
			return
		}
	}
}

// readGuestReport lets the task n read the state of the guests. It returns nil if the task's arguments cannot be evaluated, or
// if the task has nothing to report.
func (r *run) readGuestReport(ctx context.Context, n *node) (report *salvage.Report) {
	readOnly := &target{e: r.e, b: r.b, n: n, hosts: r.b.inventory(r.b.rb.Cluster.Nodes), run: r}
	args, _ := n.argumentsOf(r.e.scope(r.b, n, &readOnly.hosts[0], nil, r.results.view()))
	reporter, ok := args.(salvage.FinalReporter)
	if !ok {
		return nil
	}
	panicked := guard(n.spec.Name, func() error {
		report = reporter.Close(ctx, readOnly) // Close only builds the closing report.
		return nil
	})
	if panicked != nil {
		return &salvage.Report{Unread: panicked.Error()}
	}
	return report
}

// addCommandsToReport fills in the pxrun commands to run next: for each refused guest, and for the remaining manual steps.
func (b *book) addCommandsToReport(n *node, report *salvage.Report) {
	for i, guest := range report.Guests {
		if guest.Refusal != nil {
			report.Guests[i].Next = b.commandsForRefusal(n, guest.Refusal)
		}
	}
	// Of the user's --arg values, only "runbook" applies to other commands too. It says where the guests are declared.
	runbookArgument := lists.Filter(b.rb.Given, func(given string) bool { return argumentName(given) == "runbook" })
	for i, step := range report.ByHand {
		if isPxrunCommand := step.Node == "" && step.Command != ""; isPxrunCommand { // Other commands are typed on step.Node.
			report.ByHand[i].Command += b.commandFlags(runbookArgument)
		}
	}
}

// addSetbacksToReport lists the skipped work, and the command that retries it.
func (b *book) addSetbacksToReport(report *salvage.Report) {
	hasSkippedWork := false
	for _, setback := range b.setbacks().All() {
		if isListedWithGuest := setback.Refusal != nil; isListedWithGuest {
			continue
		}
		hasSkippedWork = true
		entry := findOrAddSkippedWork(report, setback.Subject, setback.Why)
		if setback.Host != "" {
			entry.Hosts = append(entry.Hosts, setback.Host)
			slices.Sort(entry.Hosts)
		}
	}
	if hasSkippedWork {
		report.Again = salvage.Way{Text: "fix the cause or correct the site's files, then run", Command: b.rerunCommand()}
	}
}

// findOrAddSkippedWork returns the report's entry for a setback. Equal setbacks on several hosts share one entry.
func findOrAddSkippedWork(report *salvage.Report, subject, why string) *salvage.Problem {
	i := slices.IndexFunc(report.LeftOut, func(p salvage.Problem) bool { return p.Subject == subject && p.Why == why })
	if i < 0 {
		i = len(report.LeftOut)
		report.LeftOut = append(report.LeftOut, salvage.Problem{Subject: subject, Why: why})
	}
	return &report.LeftOut[i]
}
