package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/suggest"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

// This file describes an upgrade that has stopped or was rolled back, and a rollback.

// foldUpgrade sets the states of the nodes, and removes the advice that does not fit them.
func (m *pageMaker) foldUpgrade() {
	p, h := m.p, m.story.History()
	p.update = h.Rollback
	p.Rollbacks = m.of.Rollbacks
	p.Nodes = m.summary.Nodes
	if p.Status == "" || p.Nodes == nil {
		p.Nodes = h.Nodes.List(h.Hosts)
	}
	p.Nodes = lists.Map(p.Nodes, p.afterLaterRuns)
	if summary.RulesOutRelease(m.summary.Refused) || !p.Nodes.Releasable(p.Run) {
		for i := range p.Left {
			p.Left[i].Command = ""
		}
	}
	if len(p.Rollbacks) > 0 {
		p.dropAdvice()
	}
}

// afterLaterRuns corrects the state of a node that another run has rolled back or returned to service.
func (p *Page) afterLaterRuns(n nodestate.Node) nodestate.Node {
	back := p.Rollbacks.On(n.Name)
	released := slices.ContainsFunc(p.Left, func(l PageLeft) bool { return l.ID == nodestate.DrainID(n.Name) && l.Released })
	switch {
	case back.Run == "" && !released, back.Run == p.Run:
		return n
	case back.Finished:
		return nodestate.Node{Name: n.Name, State: nodestate.RolledBack}
	case back.Run != "":
		return nodestate.Node{Name: n.Name, State: nodestate.Unknown, Run: p.Run}
	case n.State == nodestate.Upgraded:
		return nodestate.Node{Name: n.Name, State: n.State}
	}
	return nodestate.Node{Name: n.Name, State: nodestate.InService}
}

// WithoutAdvice is a copy of the page of a run whose work another run has taken over.
func (p *Page) WithoutAdvice() *Page {
	bare := *p
	bare.Errors = slices.Clone(p.Errors)
	bare.Warnings = slices.Clone(p.Warnings)
	bare.NotDone = slices.Clone(p.NotDone)
	bare.superseded = true
	bare.dropAdvice()
	return &bare
}

var nextStep = lazy.Compile(`\n +next: .*`)

// dropAdvice removes the ways to continue the run from its refusals and errors.
func (p *Page) dropAdvice() {
	p.Remedy = nil
	var pairs []string
	p.refused = lists.Map(p.refused, func(r *module.Refusal) *module.Refusal {
		bare := &module.Refusal{Host: r.Host, Gate: r.Gate, Code: r.Code, Saw: r.Saw, Look: r.Look, Problem: r.Problem, Guest: r.Guest}
		if _, before, ok := strings.Cut(r.Error(), "\n"); ok {
			_, after, _ := strings.Cut(bare.Error(), "\n")
			pairs = append(pairs, before, after)
		}
		return bare
	})
	replace := strings.NewReplacer(pairs...).Replace
	for _, messages := range [][]PageMessage{p.Errors, p.Warnings} {
		for i := range messages {
			messages[i].Text = nextStep.ReplaceAllString(replace(messages[i].Text), "")
		}
	}
	for i := range p.NotDone {
		p.NotDone[i].Reason = replace(p.NotDone[i].Reason)
	}
}

// completeCommands lets the commands in an error work from any folder.
func (p *Page) completeCommands(text string) string {
	if p.rollback != nil {
		text = rollbacks.WithoutCommand(text)
	}
	if p.Remedy != nil && p.Remedy.Command != "" {
		text = withoutIncidentOverrides(text)
	}
	return suggest.Complete(text, p.site+p.flags+p.resumeFlags)
}

// withoutRollbackCommand copies a refusal for a page that has the rollback command of its own run.
func withoutRollbackCommand(r *module.Refusal) *module.Refusal {
	brief := *r
	brief.Fix = rollbacks.WithoutCommand(r.Fix)
	brief.Choices = lists.Map(r.Choices, func(c module.Choice) module.Choice {
		c.Text = rollbacks.WithoutCommand(c.Text)
		return c
	})
	return &brief
}

// withoutOverride copies a refusal for a page whose remedy offers the override.
func withoutOverride(r *module.Refusal) *module.Refusal {
	brief := *r
	brief.Override = ""
	brief.Choices = lists.Filter(r.Choices, func(c module.Choice) bool { return !c.Override })
	return &brief
}

// HasIncident reports whether an incident has stopped the run.
func (p *Page) HasIncident() bool { return len(p.incidents()) > 0 }

const acceptIncident = "If the update is not the cause, accept the incident:"

func isIncident(r *module.Refusal) bool { return r.Code == reasons.Incident }

// wayToResume accepts the run's incidents, since those stay open after their cause is fixed.
// It is empty if the page has that command elsewhere.
func (p *Page) wayToResume() rollbacks.Way {
	if p.HasIncident() && p.Remedy != nil && p.Remedy.Command != "" {
		offers := p.Remedy.Offers()
		if p.showsRemedy || len(offers) == 0 {
			return rollbacks.Way{}
		}
		risks := lists.Map(offers[len(offers)-1].Risks, func(risk string) string { return "Risk of " + risk + " " })
		return rollbacks.Way{Lead: strings.Join(risks, "") + acceptIncident, Command: p.Remedy.Command}
	}
	return rollbacks.Way{Lead: "Fix the cause, then continue the run:", Command: "pxrun resume " + p.Run + p.flags + p.resumeFlags}
}

func (p *Page) incidents() module.Refusals {
	return lists.Filter(p.refused, isIncident)
}

// isBadNight reports whether the states of the nodes say more about the run than the number of its changes.
func (p *Page) isBadNight() bool {
	switch {
	case p.Running:
		return false
	case len(p.Rollbacks) > 0, p.HasIncident():
		return true
	case p.Runbook == rollbacks.RunbookName:
		return len(p.Nodes) > 0
	case p.well(), p.Status == event.Deferred:
		return false
	}
	return len(p.Nodes) > 0 && (len(p.update.Installs) > 0 || p.Runbook == rollbacks.UpgradeRunbook)
}

// upgradeVerdict says in one sentence what happened and where the cluster stands.
func (p *Page) upgradeVerdict() string {
	clauses := []string{p.whatHappened()}
	switch own := p.update.Last; {
	case p.Rollbacks.Unfinished() != "":
		return p.whatHappened() + "; the rollback has started but has not finished."
	case len(p.Rollbacks) > 0 && len(p.Nodes) == 0:
		clauses = append(clauses, p.Rollbacks.Text(p.Run))
	case own.State != "" && own.State != rollbacks.Healthy && !p.Rollbacks.ByOthers(p.Run):
		clauses = append(clauses, own.Outcome())
	}
	clauses = append(clauses, p.whereNodesStand()...)
	if down := p.overall.Down; len(down) > 0 && !p.Rollbacks.ByOthers(p.Run) {
		names := lists.Map(down, func(g summary.Outage) string { return g.Guest })
		clauses = append(clauses, withVerb(names)+" still down")
	}
	return strings.Join(clauses, "; ") + "."
}

func (p *Page) whatHappened() string {
	subject := "The upgrade"
	if p.Runbook == rollbacks.RunbookName {
		subject = "The rollback"
	}
	switch {
	case p.well() && len(p.Rollbacks) > 0:
		return subject + " finished, but a rollback was started later"
	case p.well():
		return subject + " succeeded"
	case p.Status == "":
		return subject + " was interrupted"
	case p.Status == event.Cancelled:
		return subject + " was cancelled"
	case p.Status == event.Deferred:
		return subject + " ran out of time"
	}
	if done, all, _ := p.through(); done > 0 && done < all {
		return fmt.Sprintf("%s stopped after %d of %d nodes%s", subject, done, all, p.cause())
	}
	return subject + " stopped" + p.cause()
}

func (p *Page) cause() string {
	switch incidents := p.incidents(); {
	case len(incidents) == 1:
		return " because of an incident (" + Headline(incidents[0].Saw) + ")"
	case len(incidents) > 1:
		return fmt.Sprintf(" because of %d incidents (the first is %s)", len(incidents), Headline(incidents[0].Saw))
	}
	endings := map[event.Status]string{event.Failed: "failed", event.Refused: "was refused", event.Unreachable: "got no response"}
	if c, found := lists.Find(p.Cells, func(c PageCell) bool { return endings[c.Status] != "" }); found {
		return " because " + p.workOf(c) + " " + endings[c.Status] + " on " + c.Host
	}
	reasons := lists.Map(p.NotDone, func(n PageNotDone) string { return n.Reason })
	if reason, _, _ := strings.Cut(cmp.Or(p.update.Last.Cause, cmp.Or(reasons...)), "\n"); reason != "" {
		return " (" + reason + ")"
	}
	return ""
}

// workOf names the task of a cell in a sentence.
func (p *Page) workOf(c PageCell) string {
	task := lists.First(p.Tasks, func(t PageTask) bool { return t.Step == c.Step })
	return summary.Work(task.Module, stepName(c.Step, p.Runbook))
}

const headlineLength = 100

var trailingTime = lazy.Compile(` \((seen )?\d{4}-[^()]*\)$`)

// Headline shortens the text of an incident, "NODE: EVENT: LOG LINE (TIME)". It keeps the log line only if that is short.
func Headline(text string) string {
	text, _, _ = strings.Cut(text, "\n")
	text = trailingTime.ReplaceAllString(text, "")
	if parts := strings.SplitN(text, ": ", 3); len(parts) == 3 && len(text) > headlineLength {
		text = parts[0] + ": " + parts[1]
	}
	return humanize.Shorten(text, headlineLength)
}

// whereNodesStand has a clause for each group of nodes in the same state. The ordinary state comes last.
func (p *Page) whereNodesStand() []string {
	var groups folded[string]
	for _, ordinary := range []bool{false, true} {
		for _, n := range p.Nodes {
			if (n.State == nodestate.InService) == ordinary {
				groups.add(p.standing(n), n.Name)
			}
		}
	}
	return lists.Map(groups.keys, func(state string) string { return withVerb(groups.on[state]) + " " + state })
}

func (p *Page) standing(n nodestate.Node) string {
	state := n.State.String()
	_, installed := p.update.Installs[n.Name]
	switch {
	case n.Silent && n.OutOfService:
		return "out of service and not responding"
	case n.Silent:
		return "not responding"
	case n.State == nodestate.Unknown:
		return "in an unknown state"
	case n.State == nodestate.InService && !installed && p.Runbook != rollbacks.RunbookName:
		state = "unchanged"
	case n.State == nodestate.InService:
		return state
	case p.Rollbacks.On(n.Name).Partial:
		state = "partly " + state
	}
	if n.OutOfService {
		return state + " and out of service"
	}
	return state + " and in service"
}

// withVerb is "a is", or "a, b and c are".
func withVerb(names []string) string {
	const most = 4
	switch last := len(names) - 1; {
	case last == 0:
		return names[0] + " is"
	case last < most:
		return strings.Join(names[:last], ", ") + " and " + names[last] + " are"
	}
	return hostList(names, most) + " are"
}
