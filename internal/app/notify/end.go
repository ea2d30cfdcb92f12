package notify

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/outside"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

// ending has the parts of a run's last message that depend on how the run has ended.
type ending struct {
	subject      string
	result, next []string
}

// ended is the message for the end of a run, without a moment.
func (t *tracker) ended(b event.RunDone) Message {
	if b.Status == event.Deferred { // The next resume is for the remaining hosts.
		t.Place.Limit = nil
	}
	run := t.soFar.summary.EndedBy(b)
	var end ending
	switch {
	case b.Summary.Rollback.Outcome() != "":
		end = t.rolledBack(b, run)
	case summary.Succeeded(b.Status):
		end = t.finished(b, run)
	default:
		end = t.stopped(b, run)
	}
	subject := t.name() + " " + end.subject
	if len(run.Down) > 0 {
		subject = run.Down.Headline() + ": " + subject
		end.result = slices.Concat([]string{run.Down.Text() + "."}, remedies(run.Down), end.result)
	}
	separator := " " // the first advice shares the first line, which a phone shows
	for _, start := range run.Startable(b.Summary).Starts(t.SharedFlags) {
		end.result[0] += separator + strings.TrimSpace(start.String())
		separator = "\n"
	}
	if !summary.Succeeded(b.Status) { // no command works until then
		end.next = slices.Concat(capped(t.rescue), end.next)
	}
	return t.compose("", subject, slices.Concat(end.result, t.standing(b, run), end.next, patchedRows(run.Patched, roomForRows), []string{t.footer()}))
}

// remedies has the cause and the remedy of each guest that a verdict has judged.
func remedies(down summary.Outages) (lines []string) {
	for _, o := range down {
		if o.Why != "" {
			lines = append(lines, strings.TrimSpace(o.Guest+": "+o.Why+". "+o.Remedy.String()))
		}
	}
	return lines
}

// standing describes the hosts after the run.
func (t *tracker) standing(b event.RunDone, run summary.Run) []string {
	s := b.Summary
	lines := append(capped(report.HandledFailures(s, "")), t.patchedTotal(run.Patched))
	if t.changed || len(s.Nodes) > 0 {
		lines = append(lines, run.HostsText())
	}
	lines = append(lines, strings.Join(capped(s.Nodes.Cautions()), " "))
	if s.Recovery != nil && len(s.Recovery.Guests) > 0 {
		lines = append(lines, "Guests: "+strings.Join(s.Recovery.Counts(), ", ")+".")
	}
	left := lists.Map(summary.Leftovers(s, false), func(l summary.Leftover) string { return "Left on " + l.Host + ": " + l.Text + "." })
	chores := lists.Map(t.chores(b), func(c chore) string { return c.text })
	accepted := lists.Map(s.Accepted, report.AcceptedText)
	return slices.Concat(lines, capped(run.Installed.Lines()), run.GuestLines(), capped(left), capped(t.results), capped(chores), capped(accepted))
}

// finished describes a run that has succeeded.
func (t *tracker) finished(b event.RunDone, run summary.Run) ending {
	topics := lists.AppendNew([]string{}, lists.Map(t.chores(b), func(c chore) string { return c.topic })...)
	work, effect := t.describeWork(b, run)
	switch left := state(b.Summary.Left); {
	case left != "":
		return ending{
			subject: "left temporary changes in place: " + left,
			result:  []string{"The run succeeded, but left temporary changes in place. " + work},
			next:    []string{"To revert: pxrun release " + t.id + t.SharedFlags},
		}
	case len(topics) > 0:
		return ending{subject: "needs attention: " + strings.Join(topics, "; "), result: []string{"The run succeeded, but needs attention. " + work}}
	case len(run.Down) > 0:
		return ending{subject: "succeeded", result: []string{"The run succeeded. " + work}}
	case !run.GuestsAreFine():
		return ending{subject: "succeeded" + effect, result: []string{"The run succeeded, but check the guests below. " + work}}
	case t.recovered():
		return ending{subject: "works again" + effect, result: []string{"The run succeeded after an earlier failure. No action needed. " + work}}
	}
	return ending{subject: "succeeded" + effect, result: []string{"The run succeeded. No action needed. " + work}}
}

// describeWork returns a sentence on the work of all attempts, and its effect as the end of a subject.
func (t *tracker) describeWork(b event.RunDone, run summary.Run) (work, effect string) {
	changes := t.countChanges(b)
	took := humanize.Span((t.earlier.took + b.Duration).Round(time.Second))
	switch named := t.effectOf(b.Summary, run); {
	case named != "":
		return "It took " + took + ".", ": " + named
	case changes > 0:
		work = report.Count(changes, "change") + " in " + took + "."
		if !run.Drains { // the count would be that of pxrun's own steps, which a resume may repeat
			effect = ": " + report.Count(changes, "change") + t.placeOfChanges(b.Summary)
		}
	case t.reverted == 0 && !t.began:
		return "Nothing was changed.", ": no changes"
	}
	if t.reverted > 0 {
		work += fmt.Sprintf(" Temporary changes reverted: %d.", t.reverted)
	}
	return strings.TrimSpace(work), effect
}

func causeLines(run summary.Run) []string {
	return lists.Map(run.Causes, func(c summary.Cause) string { return "Cause: " + c.String() })
}

// stopped describes a run that did not do everything.
func (t *tracker) stopped(b event.RunDone, run summary.Run) ending {
	s := b.Summary
	what, first := stopHeadings(b, run)
	if situation := t.situation(b); situation != "" {
		if len(run.Down) == 0 || len(t.down) > 0 { // otherwise the subject begins with a worse effect
			what += ": " + situation
		}
		if situation != state(s.Left) { // the temporary changes have their own line
			first += "; " + situation
		}
	}
	if behind := lists.Filter(run.Patched, summary.Machine.IsBehind); len(behind) > 0 {
		what += " (" + behind.Counts() + ")"
	}
	action, command := t.next(b)
	resume := rollbacks.Way{Lead: strings.ToUpper(action[:1]) + action[1:] + ":", Command: command}
	switch {
	case hasIncident(s) && len(s.Remedy.Offers()) > 0:
		action = "roll back, or accept the incident"
	case run.RollbackFirst(s):
		action = "roll back, or fix the cause"
		resume.Lead = "Or fix the cause, then run:"
	}
	ranked, ways := run.Next(s, t.id, t.SharedFlags, resume)
	next := lists.Map(ways, rollbacks.Way.String)
	if steps := remedy.LinesWith(summary.ForThisRun(ranked), next...); len(steps) > 0 {
		next = steps[1:] // the numbered steps need no heading
	}
	releasable := s.Nodes.Releasable("") && !summary.RulesOutRelease(s.Refused)
	if len(s.Left) > 0 && t.resumable() && releasable {
		next = append(next, "To revert the temporary changes instead: pxrun release "+t.id+t.SharedFlags)
	}
	causes := capped(causeLines(run))
	return ending{what + "; " + action, slices.Concat([]string{first + "."}, causes, capped(fixes(s, causes))), next}
}

func hasIncident(s event.Summary) bool {
	return slices.ContainsFunc(s.Refused, func(r *module.Refusal) bool { return r.Code == reasons.Incident })
}

// stopHeadings say how and where a run has stopped, for the subject and for the body.
func stopHeadings(b event.RunDone, run summary.Run) (subject, first string) {
	if hasIncident(b.Summary) {
		first = "An incident stopped the run"
		if done := run.Hosts.With(summary.Done); len(done) > 0 {
			first += " after " + report.Count(len(done), "node")
		}
		return "was stopped by an incident", first
	}
	var hosts []string
	for _, c := range run.Causes {
		hosts = lists.AppendNew(hosts, c.Hosts...)
	}
	where := ""
	if len(hosts) > 0 {
		where = " at " + humanize.Few(hosts, 3)
	}
	first = cmp.Or(map[event.Status]string{
		event.Refused: "A safety check stopped the run", event.Unreachable: "The run could not connect",
		event.Cancelled: "The run was cancelled", event.Deferred: "The run postponed some nodes",
	}[b.Status], "The run failed")
	if b.Status == event.Deferred && len(run.Patched) > 0 {
		first = "The run postponed some machines"
	}
	return string(b.Status) + where, first + where
}

// situation is the most urgent effect of a stop on the hosts; "" if there is none to name.
func (t *tracker) situation(b event.RunDone) string {
	var silent []string
	for _, step := range b.Summary.Steps {
		for _, h := range step.Hosts {
			if h.Error != "" && h.Status == event.Unreachable && b.Status != event.Unreachable {
				silent = lists.AppendNew(silent, h.Host)
			}
		}
	}
	switch left := state(b.Summary.Left); {
	case len(t.down) > 0:
		return "node down: " + humanize.Few(t.down, 3)
	case len(silent) > 0:
		return strings.TrimSuffix("no response from "+humanize.Few(silent, 3)+", "+left, ", ")
	case left != "":
		return left
	case t.rejected != "":
		return "rejected by " + t.rejected
	case t.Command != "apply", t.changed, len(t.Past) > 0:
		return ""
	case t.countChanges(b) > 0:
		return "only preparations were made"
	}
	return "nothing was changed"
}

// rolledBack describes a run that has tried to roll failed nodes back.
func (t *tracker) rolledBack(b event.RunDone, run summary.Run) ending {
	back := b.Summary.Rollback
	outcome := back.Outcome()
	if len(t.down) > 0 && !back.State.Over() {
		outcome += "; node down: " + humanize.Few(t.down, 3)
	} else if situation := state(b.Summary.Left); situation != "" {
		outcome += "; " + situation
	}
	causes := causeLines(run)
	lines := append([]string{"The upgrade failed; " + outcome + "."}, causes[:min(len(causes), 1)]...)
	if back.Problem != "" {
		lines = append(lines, "Remaining problem: "+summary.Gist(back.Problem))
	}
	b.Summary.Remedy = nil // this message shows no remedy, so it needs all fixes
	lines = append(lines, capped(fixes(b.Summary, lines))...)
	if back.Override != "" {
		lines = append(lines, "Override: "+back.Override)
	}
	if back.State.Over() {
		lines = append(lines, "Later upgrades will skip the versions that were rolled back.")
	}
	ways := back.Ways(t.id, t.SharedFlags, rollbacks.Way{Command: "pxrun resume " + t.id + t.SharedFlags})
	return ending{"failed: " + outcome, lines, lists.Map(ways, rollbacks.Way.String)}
}

// fixes has one entry for each problem, with its name and its fix. It does not repeat what the causes or the remedy say.
func fixes(s event.Summary, causes []string) (entries []string) {
	named := map[string]bool{}
	for _, r := range s.Refused {
		if named[r.Problem] {
			continue
		}
		named[r.Problem] = r.Problem != ""
		var lines []string
		saw := summary.Gist(cmp.Or(r.Saw, r.Gate))
		isCause := func(cause string) bool {
			return strings.HasSuffix(cause, saw) || strings.HasSuffix(cause, summary.Gist(withoutHost(*r)))
		}
		if !slices.ContainsFunc(causes, isCause) {
			lines = append(lines, strings.TrimSpace("Problem "+r.Problem)+": "+saw)
		} else if r.Problem != "" && !s.Remedy.HasFixOf(r) {
			lines = append(lines, "Problem: "+r.Problem)
		}
		switch {
		case s.Remedy.HasFixOf(r):
		case r.Fix != "" && s.Rollback != nil:
			lines = append(lines, "Fix: "+summary.Gist(rollbacks.WithoutCommand(r.Fix)))
		case r.Fix != "":
			lines = append(lines, "Fix: "+summary.Gist(r.Fix))
		case r.Problem != "":
			lines = append(lines, "How to fix it: pxrun explain "+r.Problem)
		}
		if len(lines) > 0 {
			entries = lists.AppendNew(entries, strings.Join(lines, "\n"))
		}
	}
	return entries
}

func withoutHost(r module.Refusal) string {
	r.Host = ""
	return r.Error()
}

func (t *tracker) resumable() bool { return t.Command != "release" && t.Command != "repl" }

// next is what to do about a run that stopped.
func (t *tracker) next(b event.RunDone) (action, command string) {
	switch {
	case !t.resumable():
		return "check for remaining temporary changes", "pxrun release" + t.SharedFlags
	case t.opening.Urgent:
		return "when the power is back, start the cluster", "pxrun apply cluster_start" + t.Flags
	case b.Summary.TasksDone:
		return "fix or accept the problem", summary.ExplainUnpatched
	case t.began:
		action, command = "resume", "pxrun resume "+t.id+t.SharedFlags
	case t.scheduled(): // without a change the cluster has no record of it
		action, command = "run it again", "pxrun schedule run "+t.Schedule+t.SharedFlags
	default:
		action, command = "resume", "pxrun resume "+t.id+t.Flags
	}
	if b.Status == event.Deferred {
		return "wait for the next run, or " + action, command
	}
	if b.Status == event.Cancelled {
		return action, command
	}
	if t.rejected != "" && t.began {
		return action + " to request approval again", command
	}
	return "fix the cause, then " + action, command
}

// state says what temporary changes mean for the cluster; "" if there are none.
func state(left []module.Undo) string {
	var states []string
	for _, u := range left {
		if u.State != "" && !u.Minor {
			states = lists.AppendNew(states, u.State)
		}
	}
	if len(states) == 0 && len(left) > 0 {
		return "temporary changes are in place"
	}
	return humanize.Few(states, 3)
}

// countChanges counts those of all attempts.
func (t *tracker) countChanges(b event.RunDone) int {
	changes, _ := outside.Count(b.Summary.Sent)
	for _, step := range b.Summary.Steps {
		for _, h := range step.Hosts {
			changes += len(h.Done)
		}
	}
	return changes + t.earlier.changes
}
