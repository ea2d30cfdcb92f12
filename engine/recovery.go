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
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/salvage"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// A recovery rebuilds a lost cluster from the site and its backups. It continues past failures, and collects them as
// setbacks in book.ledger. This file removes unreachable nodes from such a run, and builds its final report. A task whose
// arguments implement salvage.Closer reads the state of the guests, and the engine adds the setbacks and the commands to run
// next (salvage.Way).

// recovery builds the final report of a run that rebuilds a lost cluster. The report lists the state of each guest,
// the skipped work, and the commands with which to continue.
type recovery struct {
	r      *run
	report *salvage.Report // nil if the run is not a recovery, or was stopped
}

// recoveryReporters returns the selected tasks that can produce the final report of a recovery.
func (b *book) recoveryReporters() []*node {
	if b.ledger == nil || b.rb.Cluster == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(b.nodes), func(n *node) bool {
		_, closes := n.task.Module.NewArgs().(salvage.Closer)
		return !closes || n.left != ""
	})
}

// excludeUnreachableNodes removes unreachable nodes from a recovery, as --limit would. They stay excluded if they come
// back, because they have missed tasks. It does nothing in a drill, which changes no node and has no checkpoint.
func (e *Engine) excludeUnreachableNodes(ctx context.Context, b *book) {
	hasCheckpoint := slices.ContainsFunc(b.rb.Steps, func(s Step) bool { _, is := s.(*Checkpoint); return is })
	if !hasCheckpoint || len(b.recoveryReporters()) == 0 {
		return
	}
	chosen := lists.Filter(b.rb.Cluster.Nodes, e.limitAllows)
	unreachable := lists.Filter(chosen, e.links.failed)
	if len(unreachable) == len(chosen) {
		return
	}
	for _, node := range unreachable {
		_, err := e.links.get(ctx, b.rb.Site, node)
		away, ok := errors.AsType[*transport.UnreachableError](err)
		if !ok || b.ledger.Without(node) { // Without means that the node is already excluded.
			continue
		}
		if away.Phase == "host key" || away.Phase == "authenticate" { // the machine is running, and may be the old node
			continue
		}
		e.links.exclude(away)
		why := strings.TrimPrefix(transport.Explain(err), node+": ")
		b.ledger.Add(salvage.Setback{Subject: "node " + node, Node: node, Why: oneLineReason(nil, why), Failed: true})
		e.tell(ctx, "", node, event.Warning{Text: "the recovery continues without this node: " + why})
	}
	for _, n := range b.nodes {
		n.mu.Lock()
		n.hosts = slices.DeleteFunc(slices.Clone(n.hosts), b.ledger.Without)
		n.mu.Unlock()
	}
}

// readReport stores the report of the first task that produces one.
func (c *recovery) readReport(ctx context.Context) {
	r := c.r
	closers := r.b.recoveryReporters()
	if len(closers) == 0 || r.goOn(ctx) != nil {
		return
	}
	ctx, done := r.stopper.waiting(ctx)
	defer done()
	ctx, cancel := context.WithTimeout(ctx, crossOffWithin)
	defer cancel()
	r.e.links.forget(everyHost)
	for _, n := range closers {
		look := &target{e: r.e, b: r.b, n: n, hosts: r.b.inventory(r.b.rb.Cluster.Nodes), run: r}
		args, _ := n.argumentsOf(r.e.scope(r.b, n, &look.hosts[0], nil, r.results.view()))
		closer, known := args.(salvage.Closer)
		if !known {
			continue
		}
		var report *salvage.Report
		if err := guard(n.spec.Name, func() error { report = closer.Close(ctx, look); return nil }); err != nil {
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
	for i, way := range report.ByHand {
		if way.Node == "" && way.Command != "" { // A command without a node is for pxrun, and needs its flags.
			site := lists.Filter(b.rb.Given, func(given string) bool { return argumentName(given) == "runbook" })
			report.ByHand[i].Command += b.commandFlags(site)
		}
	}
	b.addSetbacksToReport(report)
}

// addSetbacksToReport lists the skipped work. Equal failures on several hosts become one entry.
func (b *book) addSetbacksToReport(report *salvage.Report) {
	for _, s := range b.ledger.All() {
		if s.Refusal != nil {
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
		report.Again = salvage.Way{Text: "fix the cause or correct the site's files, then run", Command: b.rerunCommand()}
	}
}

// commandsForRefusal converts the fix and the override of a refusal into commands that the user can run.
func (b *book) commandsForRefusal(n *node, refusal *module.Refusal) (ways []salvage.Way) {
	choices := []module.Choice{{Text: refusal.Fix}}
	if n.task.Choices != nil {
		choices = n.task.Choices(refusal)
	}
	// A choice without arguments starts a new way to continue. The choices after it add arguments to that way's command.
	var settings []string
	for _, c := range choices {
		if c.Arguments == "" {
			settings = nil
			ways = append(ways, salvage.Way{Text: c.Text})
		} else {
			if slices.Contains(lists.Map(settings, argumentName), argumentName(c.Arguments)) { // a second value needs its own command
				settings = nil
				ways = append(ways, ways[len(ways)-1])
			}
			settings = append(settings, c.Arguments)
		}
		way := &ways[len(ways)-1]
		way.Command = b.rerunCommand(settings...)
		if c.Override && c.Arguments != "" {
			p, _ := permit.Of(refusal)
			way.Text = cmp.Or(p.Remark(), way.Text)
		}
	}
	return ways
}

// rerunCommand returns the command line that repeats this run. settings are NAME=VALUE pairs that add or replace
// arguments.
func (b *book) rerunCommand(settings ...string) string {
	kept := lists.Filter(b.rb.Given, func(given string) bool {
		return !slices.Contains(lists.Map(settings, argumentName), argumentName(given))
	})
	return "pxrun apply " + b.rb.Name + b.commandFlags(slices.Concat(kept, settings))
}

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

func argumentName(setting string) string {
	name, _, _ := strings.Cut(setting, "=")
	return name
}
