package engine

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/plan/salvage"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// A recovery rebuilds a lost cluster from the site and its backups. A dead node, or a guest or storage that cannot be restored,
// is recorded as a setback, and the run continues. The final report says which guests are back, what was skipped, and what to
// type next.
//
// The task gives its advice as a flat list of choices. A choice is either a heading, or a NAME=VALUE setting that belongs to the
// last heading. A command can set each name only once, so a second value starts another step:
//
//	choices:  "use another storage", a=1, b=2, b=3
//	step 1:   "use another storage"  pxrun apply … --arg a=1 --arg b=2
//	step 2:   "use another storage"  pxrun apply … --arg b=3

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
	readOnly := r.newTarget(n, r.b.inventory(r.b.rb.Cluster.Nodes))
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

// excludeUnreachableNodes removes unreachable nodes from a recovery, as --limit would. They stay excluded if they come
// back, because they have missed tasks.
func (e *Engine) excludeUnreachableNodes(ctx context.Context, b *book) {
	// A drill only tests the backups. It rebuilds no node, and so lacks the checkpoint that follows the rebuild.
	rebuildsNodes := slices.ContainsFunc(b.rb.Steps, func(s Step) bool { _, is := s.(*Checkpoint); return is })
	if !rebuildsNodes {
		return
	}
	if isRecovery := len(b.recoveryReporters()) > 0; !isRecovery {
		return
	}
	chosen := lists.Filter(b.rb.Cluster.Nodes, e.limitAllows)
	unreachable := lists.Filter(chosen, e.links.failed)
	if len(unreachable) == len(chosen) { // No node would be left, so let the plan fail with the connection errors.
		return
	}
	isExcluded := b.setbacks().SkipsNode
	for _, host := range unreachable {
		_, err := e.links.get(ctx, b.rb.Site, host)
		away, ok := errors.AsType[*transport.UnreachableError](err)
		// A machine that fails only at the login is not dead. It may still run the guests that the recovery would restore.
		if !ok || isExcluded(host) || failedAtLogin(away) {
			continue
		}
		e.links.exclude(away)
		why := strings.TrimPrefix(transport.Explain(err), host+": ")
		b.setbacks().Add(module.Setback{Subject: "node " + host, Node: host, Why: oneLineReason(nil, why), Failed: true})
		e.tell(ctx, noStep, host, event.Warning{Text: "the recovery continues without this node: " + why})
	}
	b.removeHostsFromTasks(isExcluded)
}

// commandsForRefusal returns the next steps for a refusal of task n.
func (b *book) commandsForRefusal(n *node, refusal *module.Refusal) (steps []salvage.Way) {
	choices := []module.Choice{{Text: refusal.Fix}}
	if n.task.Choices != nil {
		choices = n.task.Choices(refusal)
	}
	for _, option := range groupRecoveryChoices(choices, refusal) {
		steps = append(steps, salvage.Way{Text: option.text, Command: b.rerunCommand(option.settings...)})
	}
	return steps
}

// recoveryOption is a heading with the settings for one command.
type recoveryOption struct {
	text     string
	settings []string
}

func groupRecoveryChoices(choices []module.Choice, refusal *module.Refusal) (options []*recoveryOption) {
	for _, choice := range choices {
		setting := choice.Arguments
		if isHeading := setting == ""; isHeading {
			options = append(options, &recoveryOption{text: choice.Text})
			continue
		}
		current := options[len(options)-1]
		if setsSameArgument(current.settings, setting) {
			current = &recoveryOption{text: current.text}
			options = append(options, current)
		}
		current.settings = append(current.settings, setting)
		if choice.Override { // The setting overrides a safety check, so that check's remark replaces the heading.
			current.text = cmp.Or(module.OverrideOf(refusal).Remark(), current.text)
		}
	}
	return options
}

// rerunCommand returns the command line that repeats this run. The settings add to the arguments that the user has given, or
// replace them.
func (b *book) rerunCommand(settings ...string) string {
	kept := lists.Filter(b.rb.Given, func(given string) bool { return !setsSameArgument(settings, given) })
	return "pxrun apply " + b.rb.Name + remedy.Flags("--limit", b.limit) + b.commandFlags(slices.Concat(kept, settings))
}

// commandFlags formats NAME=VALUE pairs as flags, and names the cluster if the site has several.
func (b *book) commandFlags(arguments []string) string {
	var flags strings.Builder
	if len(b.rb.Site.Clusters) > 1 {
		flags.WriteString(" --cluster " + b.rb.Cluster.Name)
	}
	for _, argument := range arguments {
		name, value, _ := strings.Cut(argument, "=")
		flags.WriteString(" --arg " + name + "=" + shellescape.Quote(value))
	}
	return flags.String()
}

// setsSameArgument reports whether one of the settings has the same NAME as other.
func setsSameArgument(settings []string, other string) bool {
	return slices.Contains(lists.Map(settings, argumentName), argumentName(other))
}

func argumentName(setting string) string {
	name, _, _ := strings.Cut(setting, "=")
	return name
}
