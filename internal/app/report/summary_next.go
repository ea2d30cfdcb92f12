package report

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

// This file writes the end of a summary: what the run has left in place, and the commands that continue or revert it.

func (t transcript) left(s event.Summary) []string {
	if len(s.Left) == 0 {
		return nil
	}
	lines := []string{t.paint(caution, "Left in place:")}
	if len(s.Nodes) == 0 {
		lines = slices.Insert(lines, 0, "")
	}
	for _, left := range summary.Leftovers(s, t.Level >= Verbose) {
		lines = append(lines, t.beside("  "+left.Host+"  ", plain, left.Text)...)
	}
	return lines
}

func (t transcript) releaseAdvice(s event.Summary) []string {
	if len(s.Left) == 0 || t.start.Command == "" || t.start.Command == rehearsal { // those of a release are other runs'
		return nil
	}
	if summary.RulesOutRelease(s.Refused) || !s.Nodes.Releasable("") { // a later run may have taken over a node of this one
		return nil
	}
	lead := "To revert the temporary changes"
	if slices.ContainsFunc(s.Nodes, func(n nodestate.Node) bool { return n.Run == t.run && n.State == nodestate.Upgraded }) {
		lead += " and keep the update"
	}
	return t.suggest(lead+":", "pxrun release "+t.run+t.Flags)
}

// abandoned reports whether a run ended before its first task: its plan could not be made, was stale, or nobody wanted
// it. There is nothing to go on with then; what to do instead stands in the error.
func abandoned(s event.Summary) bool {
	return len(s.Steps) > 0 && !slices.ContainsFunc(s.Steps, func(step event.StepSummary) bool {
		return step.Status != event.NotRun || step.Reason == "" || len(step.Hosts) > 0
	})
}

func (t transcript) next(b event.RunDone) []string {
	if summary.Succeeded(b.Status) {
		return t.releaseAdvice(b.Summary)
	}
	var shown *remedy.Remedy
	if t.acted || t.Replay || t.scripted() { // otherwise the plan has just shown it
		shown = b.Summary.Remedy
	}
	if t.run == "" || t.start.Command == "exec" || t.start.Command == "repl" || abandoned(b.Summary) {
		return append(t.remedyLines(shown), t.releaseAdvice(b.Summary)...)
	}
	lead, command := "Fix the cause, then run:", "pxrun resume "+t.run+t.Flags
	if b.Status != event.Deferred {
		command += t.Place.Flags(t.acted)
	}
	switch {
	case t.start.Command == "" && len(b.Summary.Refused) > 0: // the refusals of a release follow, with their own advice
		return nil
	case t.start.Command == "": // release
		command = releaseAgain(b.Summary.Left) + t.Flags
	case t.start.Command == rehearsal:
		lead, command = "A rehearsal cannot be resumed. Repeat this command with the same arguments:", "pxrun rehearse"
	case b.Summary.TasksDone:
		lead, command = "Fix or accept each problem before the next run. See:", summary.ExplainUnpatched
	case t.start.Urgent:
		lead, command = afterUrgent, startCluster+t.Flags
	case b.Status == event.Cancelled, b.Status == event.Deferred:
		lead = "To continue:"
	}
	lines := []string{""}
	if outcome := b.Summary.Rollback.Outcome(); outcome != "" {
		lines = append(lines, wrap("The upgrade failed; "+outcome+".", t.Width)...)
	}
	if t.start.Command == rehearsal {
		b.Summary.Rollback = nil
	} else {
		lines = append(lines, t.startLines(t.overall.Run().Startable(b.Summary), t.Site+t.Flags)...)
	}
	resume := rollbacks.Way{Lead: lead, Command: Look{Lab: t.Lab}.Advice(command)}
	if t.start.Urgent {
		resume.Command = t.Advice(command)
	}
	if shown != nil || !advises(b.Summary.Recovery) || t.start.Command == rehearsal {
		lines = append(lines, t.waysForward(b.Summary, shown != nil, resume)...)
	}
	lines = append(lines, t.releaseAdvice(b.Summary)...)
	brief := b.Status == event.Cancelled || len(b.Summary.Refused) > 0 || len(b.Summary.Nodes) > 0
	if t.Logs != nil && (!brief || t.Level >= Verbose) {
		lines = append(lines, "Logs: "+t.Logs(t.run))
	}
	return lines
}

// releaseAgain is the command for the hosts that a failed release has left changes on.
func releaseAgain(left []module.Undo) string {
	words := []string{"pxrun", "release"}
	for _, undo := range left {
		words = lists.AppendNew(words, cmp.Or(undo.About, undo.Host))
	}
	return strings.Join(words, " ")
}

func hasAdvice(o remedy.Obstacle) bool { return o.Problem != "" || o.Fix != "" }

// waysForward are the commands after a failure, within the remedy or on their own.
func (t transcript) waysForward(s event.Summary, withRemedy bool, resume rollbacks.Way) (lines []string) {
	r, ways := t.overall.Run().Next(s, t.run, t.Site+t.Flags, resume)
	for i, way := range ways {
		if way.Command != resume.Command {
			ways[i].Command = t.Advice(way.Command)
		}
		lines = append(lines, t.suggest(way.Lead, ways[i].Command)...)
	}
	if t.Level < Verbose && !t.Replay {
		r = summary.ForThisRun(r)
	}
	onlyCommands := withRemedy && len(ways) > 0 && !slices.ContainsFunc(slices.Concat(r.Obstacles, r.Fixes), hasAdvice)
	if onlyCommands && t.isScreen() && len(r.Offers()) > 0 { // they need no numbered steps
		for _, o := range r.Offers() {
			lines = append(lines, t.offerLines(o.Title(), o)...)
		}
		for _, o := range r.Obstacles { // the whole error is above
			lines = append(lines, t.fit("  This still needs a fix: "+Clean(summary.Gist(o.String())), t.Width))
		}
		return lines
	}
	if withRemedy && t.isScreen() && len(r.Offers()) == 0 { // a single step needs no number
		return append(t.causeLines(r), lines...)
	}
	if all := t.remedyLines(r, lists.Map(ways, rollbacks.Way.String)...); withRemedy && len(all) > 0 {
		return all[1:]
	}
	return lines
}

// causeLines say how to fix the problems that have stopped a run.
func (t transcript) causeLines(r *remedy.Remedy) (lines []string) {
	for _, c := range r.Map(t.Advice).Causes() {
		text := c.Subject
		if c.Fix != "" {
			text += ": " + c.Fix
		}
		lines = append(lines, t.beside(t.label("Fix"), plain, strings.TrimSpace(text+"\n"+c.Note))...)
	}
	return lines
}
