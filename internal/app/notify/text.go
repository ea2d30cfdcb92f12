package notify

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/outside"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/plan/takeback"
)

// Services limit the size of a message, so lists and errors are shortened.
const (
	maxItems = 6
	maxError = 300
)

// message adds what every message of a run says: which run, whose, and whether it is real.
func (t *tracker) message(moment, what string, lines ...string) Message {
	name := t.Runbook
	if t.Cluster != "" {
		name += " on " + t.Cluster
	}
	lines = append(lines, "Started by "+t.By+".", "For details, run on that machine: pxrun runs show "+t.id+t.Flags)
	subject := "pxrun: " + name + " " + what
	if t.Lab {
		subject = "[lab] " + subject
		lines[0] = "(Lab run: no real machine is affected.) " + lines[0]
	}
	return Message{Moment: moment, Run: t.id, Subject: subject, Body: report.Look{Lab: t.Lab}.Advice(strings.Join(lines, "\n"))}
}

func (t *tracker) started() Message {
	work := "The run has started"
	if t.opening.Tasks > 0 { // a script decides as it goes
		work = report.Count(t.opening.Tasks, "task") + " on " + humanize.Few(t.opening.Hosts, maxItems)
	}
	return t.message(event.MomentStarted, "started", work+". No action needed.")
}

func (t *tracker) paused(b event.Paused) Message {
	if b.Handover {
		moment := event.MomentPaused
		if b.Overdue {
			moment = event.MomentAttention
		}
		return t.message(moment, "is waiting: "+b.Reason, "The run is waiting: "+b.Reason+".",
			"The node stays out of service until somebody confirms that the work is done: "+b.Answer+t.SharedFlags,
			strings.Join(t.soFar.Lines(), "\n"))
	}
	question := b.Reason + ". "
	if b.Confirm {
		question = strings.TrimSpace(b.Reason) + "\n"
	}
	lines := []string{
		"The run is waiting: " + question + "To approve: " + b.Answer + t.SharedFlags,
		"To reject and stop the run: " + b.Answer + " --reject" + t.SharedFlags,
	}
	if !b.Until.IsZero() {
		lines = append(lines, "If nobody answers, the run stops on "+b.Until.Format("Mon 2 Jan 15:04 MST")+".")
	}
	return t.message(event.MomentPaused, "is waiting: "+gist(strings.TrimSpace(b.Reason)), append(lines, t.soFar.Lines()...)...)
}

func (t *tracker) handedOver() Message {
	return t.message(string(event.Failed), "was interrupted by a controller shutdown; resume the run",
		"The machine that runs pxrun is shutting down, and a node may be out of service. To continue now: pxrun resume "+t.id+t.SharedFlags,
		"If pxrun serve starts again on that machine within an hour, the run resumes automatically.")
}

// ended is the message for the end of a run, without a moment.
func (t *tracker) ended(b event.RunDone) Message {
	var topics, chores, left []string
	for _, c := range t.chores(b) {
		topics, chores = lists.AppendNew(topics, c.topic), append(chores, c.text)
	}
	for _, u := range b.Summary.Left {
		where := " on " + u.Host
		if u.Anywhere { // its host only runs the command
			where = ""
		}
		left = append(left, "Pending undo"+where+": "+u.Summary)
	}
	var what string
	var lines []string
	switch {
	case b.Summary.Rollback.Outcome() != "":
		what, lines = t.rolledBack(b)
		return t.message("", what, slices.Concat(lines, nodeStates(b.Summary.Nodes), capped(left))...)
	case !succeeded(b.Status):
		what, lines = t.stopped(b)
	case len(left) > 0:
		what = "left temporary changes in place: " + state(b.Summary.Left)
		lines = []string{"The run succeeded, but " + state(b.Summary.Left) + ". To revert: pxrun release " + t.id + t.SharedFlags}
	case len(chores) > 0:
		what = "needs attention: " + strings.Join(topics, "; ")
		lines, chores = []string{"The run succeeded, but " + chores[0]}, chores[1:]
	case t.recovered():
		what, lines = "works again", []string{"The run succeeded after an earlier failure. No action needed."}
	default:
		what, lines = "succeeded", []string{"The run succeeded. No action needed."}
	}
	accepted := lists.Map(b.Summary.Accepted, report.AcceptedText)
	lines = append(lines, capped(report.HandledFailures(b.Summary, ""))...)
	return t.message("", what, slices.Concat(lines, nodeStates(b.Summary.Nodes), capped(t.results), capped(left), capped(chores), capped(accepted), t.progress(b))...)
}

func nodeStates(nodes nodestate.Nodes) []string {
	if len(nodes) == 0 {
		return nil
	}
	return append([]string{"Nodes: " + nodes.Text() + "."}, capped(nodes.Cautions())...)
}

// stopped explains a run that did not do everything.
func (t *tracker) stopped(b event.RunDone) (what string, lines []string) {
	var hosts, causes, silent []string
	for _, step := range b.Summary.Steps {
		for _, h := range step.Hosts {
			if h.Error != "" && !report.IsHandled(h.Status) {
				if hosts = lists.AppendNew(hosts, h.Host); h.Status == event.Unreachable && b.Status != event.Unreachable {
					silent = lists.AppendNew(silent, h.Host)
				}
				cause := " on " + h.Host + ": " + gist(strings.TrimPrefix(h.Error, h.Host+": "))
				told := slices.ContainsFunc(causes, func(earlier string) bool { return strings.HasSuffix(earlier, cause) })
				if !told && (len(causes) == 0 || h.Code != reasons.NotPlanned) {
					causes = append(causes, step.Step+cause)
				}
			}
		}
	}
	if len(causes) == 0 && b.Reason != "" {
		causes = []string{gist(b.Reason)}
	}
	what = string(b.Status)
	first := cmp.Or(map[event.Status]string{
		event.Refused: "A safety check stopped the run", event.Unreachable: "The run could not connect",
		event.Cancelled: "The run was cancelled", event.Deferred: "The run postponed some nodes",
	}[b.Status], "The run failed")
	if len(hosts) > 0 {
		what, first = what+" at "+humanize.Few(hosts, 3), first+" at "+humanize.Few(hosts, 3)
	}
	action, command := t.next(b)
	advice := action + ": " + command
	var resume takeback.Way // empty if the first line has that command
	if i := slices.IndexFunc(b.Summary.Refused, func(r *module.Refusal) bool { return r.Code == reasons.Incident }); i >= 0 {
		if len(b.Summary.Remedy.Offers()) > 0 { // a plain resume would be refused; the commands follow below
			action = "roll back, or accept the incident"
			advice = action + "."
		} else if back := b.Summary.Rollback; back != nil && len(back.Ahead) > 0 {
			resume = takeback.Way{Lead: "Or fix the cause, then run:", Command: command}
			action = "roll back, or fix the cause"
			advice = action + "."
		}
		what, first = "was stopped by an incident", "An incident stopped the run"
		if len(t.nodesDone) > 0 {
			first += " after " + report.Count(len(t.nodesDone), "node")
		}
		first += ": " + gist(b.Summary.Refused[i].Saw)
	}
	situation := state(b.Summary.Left)
	if len(t.down) > 0 { // more urgent than any temporary change, and those are listed below
		situation = "node down: " + humanize.Few(t.down, 3)
	} else if len(silent) > 0 {
		situation = strings.TrimSuffix("no response from "+humanize.Few(silent, 3)+", "+situation, ", ")
	}
	if situation == "" && t.rejected != "" {
		situation = "rejected by " + t.rejected
	}
	if situation == "" && t.Command == "apply" && !t.changed && len(t.Past) == 0 {
		situation = "nothing was changed"
		if t.countChanges(b) > 0 {
			situation = "only preparations were made"
		}
	}
	if situation != "" {
		what, first = what+": "+situation, first+"; "+situation
	}
	lines = append([]string{first + ". " + strings.ToUpper(advice[:1]) + advice[1:]}, capped(causes)...)
	lines = append(lines, capped(fixes(b.Summary, causes))...)
	ranked, ways := report.RemedyOfRun(b.Summary, t.id, t.SharedFlags, resume)
	commands := lists.Map(ways, takeback.Way.String)
	if ranked != nil {
		commands = remedy.LinesWith(ranked, commands...)
	}
	if r := b.Summary.Recovery; r != nil && len(r.Guests) > 0 {
		lines = append(lines, "Guests: "+strings.Join(r.Counts(), ", ")+".")
	}
	lines = append(lines, commands...)
	releasable := b.Summary.Nodes.Releasable("") && !report.RulesOutRelease(b.Summary.Refused)
	if len(b.Summary.Left) > 0 && t.resumable() && releasable {
		lines = append(lines, "To revert the temporary changes instead: pxrun release "+t.id+t.SharedFlags)
	}
	return what + "; " + action, lines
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
		saw := gist(cmp.Or(r.Saw, r.Gate))
		if !slices.ContainsFunc(causes, func(cause string) bool { return strings.HasSuffix(cause, gist(withoutHost(*r))) }) {
			lines = append(lines, strings.TrimSpace("Problem "+r.Problem)+": "+saw)
		} else if r.Problem != "" {
			lines = append(lines, "Problem: "+r.Problem)
		}
		switch {
		case s.Remedy.HasFixOf(r):
		case r.Fix != "" && s.Rollback != nil:
			lines = append(lines, "Fix: "+gist(takeback.WithoutCommand(r.Fix)))
		case r.Fix != "":
			lines = append(lines, "Fix: "+gist(r.Fix))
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

// rolledBack explains a run that has tried to take failed nodes back.
func (t *tracker) rolledBack(b event.RunDone) (what string, lines []string) {
	back := b.Summary.Rollback
	outcome := back.Outcome()
	if len(t.down) > 0 && !back.State.Over() {
		outcome += "; node down: " + humanize.Few(t.down, 3)
	} else if situation := state(b.Summary.Left); situation != "" {
		outcome += "; " + situation
	}
	lines = []string{"The upgrade failed; " + outcome + ".", "Cause: " + gist(back.Cause)}
	lines = append(lines, capped(fixes(b.Summary, []string{gist(back.Cause), gist(back.Problem)}))...)
	if back.Problem != "" {
		lines = append(lines, "Remaining problem: "+gist(back.Problem))
	}
	if back.Override != "" {
		lines = append(lines, "Override: "+back.Override)
	}
	if back.State.Over() {
		lines = append(lines, "Back in service: "+humanize.Few(back.Hosts, maxItems)+".",
			"Later upgrades will skip the versions that were rolled back.")
	}
	return "failed: " + outcome, append(lines, t.ways(b)...)
}

func (t *tracker) ways(b event.RunDone) []string {
	all := b.Summary.Rollback.Ways(t.id, t.SharedFlags, takeback.Way{Command: "pxrun resume " + t.id + t.SharedFlags})
	return lists.Map(all, takeback.Way.String)
}

func (t *tracker) resumable() bool { return t.Command != "release" && t.Command != "repl" }

// next is what to do about a run that stopped.
func (t *tracker) next(b event.RunDone) (action, command string) {
	switch {
	case !t.resumable():
		return "check for remaining temporary changes", "pxrun release" + t.SharedFlags
	case t.opening.Urgent:
		return "when the power is back, start the cluster", "pxrun apply cluster_start" + t.Flags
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

// chore is something that a run leaves for a person. topic is for the subject.
type chore struct{ topic, text string }

func (t *tracker) chores(b event.RunDone) []chore {
	var reboots, files []chore
	if succeeded(b.Status) || b.Status == event.Deferred { // after a failure, resuming sees to them
		hosts := slices.Sorted(maps.Keys(t.rebootDue))
		for _, host := range hosts {
			reboots = append(reboots, chore{"reboot " + humanize.Few(hosts, 3), fmt.Sprintf("%s still needs a reboot: %s. Drain and reboot it, or let the runbook do so.", host, gist(t.rebootDue[host]))})
		}
	}
	for f, hosts := range t.kept {
		files = append(files, chore{"review kept configuration files", fmt.Sprintf(
			"%s was kept on %s, although its package ships a new version of this file. Compare the two versions on that host: %s",
			f.Path, humanize.Few(hosts, maxItems), shellescape.QuoteCommand([]string{"diff", f.Path, f.New}))})
	}
	slices.SortFunc(files, func(a, b chore) int { return cmp.Compare(a.text, b.text) })
	versions := t.leftOut()
	if len(versions) == 0 {
		versions = t.diverged()
	}
	for _, f := range b.Summary.Findings {
		if f.Code == reasons.HeldBack {
			versions = append(versions, chore{"updates are kept back", f.Statement()})
		}
	}
	return slices.Concat(reboots, versions, files)
}

// diverged are the differences in package versions that arose during the run, as after an upgrade by hand.
func (t *tracker) diverged() []chore {
	differ := map[string]string{}
	for _, task := range slices.Sorted(maps.Keys(t.found)) {
		maps.Copy(differ, t.found[task])
	}
	for _, expected := range t.expected {
		maps.DeleteFunc(differ, func(name, _ string) bool { return expected[name] != "" })
	}
	if len(differ) == 0 || len(t.expected) == 0 {
		return nil
	}
	names := slices.Sorted(maps.Keys(differ))
	return []chore{{"package versions differ", fmt.Sprintf("the nodes now differ in %s (%s: %s). "+
		"Check /var/log/apt/history.log to see who installed these versions, then upgrade again.", humanize.Few(names, maxItems), names[0], gist(differ[names[0]]))}}
}

// leftOut are the packages that dropped out of one host's set, as after a hold by hand, while other hosts get them.
func (t *tracker) leftOut() (chores []chore) {
	has := func(key event.TaskHost, name string) bool {
		return slices.ContainsFunc(t.packages.Sets[key], func(v module.Version) bool { return v.Package == name })
	}
	keys := slices.Collect(maps.Keys(t.shown))
	for key, shown := range t.shown {
		names := slices.DeleteFunc(slices.Clone(shown), func(name string) bool {
			return has(key, name) || !slices.ContainsFunc(keys, func(k event.TaskHost) bool { return k.Task == key.Task && has(k, name) })
		})
		if len(names) > 0 {
			chores = append(chores, chore{"package versions differ", fmt.Sprintf(
				"%s did not get these updates, unlike the other hosts: %s. Check on that host: apt-mark showhold", key.Host, humanize.Few(names, maxItems))})
		}
	}
	slices.SortFunc(chores, func(a, b chore) int { return cmp.Compare(a.text, b.text) })
	return chores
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

// progress says how far the run got.
func (t *tracker) progress(b event.RunDone) (lines []string) {
	changes := t.countChanges(b)
	var open []string
	for _, step := range b.Summary.Steps {
		for _, h := range step.Hosts {
			finished := succeeded(h.Status) || report.IsHandled(h.Status)
			if !finished && !slices.Contains(t.nodesDone, h.Host) {
				open = lists.AppendNew(open, h.Host)
			}
		}
	}
	if len(t.nodesDone) > 0 {
		lines = append(lines, "Nodes done: "+humanize.Few(slices.Sorted(slices.Values(t.nodesDone)), maxItems)+".")
	}
	if len(open) > 0 {
		lines = append(lines, "Not done: "+humanize.Few(open, maxItems)+".")
	}
	if changes > 0 || t.reverted == 0 {
		lines = append(lines, fmt.Sprintf("%s in %s.", report.Count(changes, "change"), humanize.Span((t.earlier.took+b.Duration).Round(time.Second))))
	}
	if t.reverted > 0 {
		lines = append(lines, fmt.Sprintf("Temporary changes reverted: %d.", t.reverted))
	}
	return lines
}

func capped(lines []string) []string {
	if len(lines) <= maxItems {
		return lines
	}
	return append(lines[:maxItems:maxItems], fmt.Sprintf("… and %d more.", len(lines)-maxItems))
}

// gist is the first line of an error, with what a refusal saw: its first line only names the gate.
func gist(text string) string {
	first, rest, _ := strings.Cut(text, "\n")
	if saw, ok := strings.CutPrefix(rest, "  saw: "); ok {
		saw, _, _ = strings.Cut(saw, "\n")
		first += ": " + saw
	}
	if runes := []rune(first); len(runes) > maxError {
		return string(runes[:maxError]) + "…"
	}
	return first
}
