package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/plan/prose"
)

// transcript turns events into the lines that stay on a terminal: one paragraph for each task that ended.
type transcript struct {
	Options
	*tracker
	// earlierTimes reads Options.EarlierRun at the first call.
	earlierTimes func() map[string]time.Duration
}

func newTranscript(o Options) transcript {
	t := transcript{Options: o, tracker: newTracker()}
	readEarlier := o.EarlierRun
	t.earlierTimes = sync.OnceValue(func() map[string]time.Duration {
		if readEarlier == nil {
			return nil
		}
		return measureTasks(readEarlier())
	})
	for _, e := range o.Past {
		t.overall.Add(e)
	}
	t.Past = nil
	return t
}

// lines returns what is to be written for an event that the tracker has seen, each line without its end.
func (t transcript) lines(e event.Event, s *stepState) []string {
	switch b := e.Body.(type) {
	case event.StepStarted:
		return t.opening(b)
	case event.HostConnected:
		return t.connection(e, b)
	case event.StepDone:
		return t.ended(s, b)
	case event.Warning:
		if e.Step != "" && t.warnedBy[e.Host+b.Text] != e.Step { // another task has said the same
			return nil
		}
		if b.Closing && t.isScreen() && t.Level == Normal {
			t.closing = append(t.closing, t.remark(e, caution, b.Text)...)
		} else if !b.Finding || t.Level == Quiet { // the plan and the summary have the list
			return t.remark(e, caution, b.Text)
		}
	case event.Note:
		return t.noted(e, b, s)
	case event.Output:
		if t.Level >= Verbose {
			host := t.paint(dim, pad(e.Host, 8)+" "+t.pick("│", "|"))
			return outputLines(b, func(line string) string { return host + " " + t.fit(line, t.Width-12) })
		}
	case event.Dropped:
		if t.Level >= Verbose {
			return t.remark(e, dim, Count(b.Lines, "line")+" of output omitted; see the log file")
		}
	case event.CommandRan:
		if t.Level >= Trace {
			return []string{t.Command(e.Host, b)}
		}
	case event.Waited:
		if t.Level >= Trace {
			return []string{t.Waited(e.Host, b)}
		}
	case event.Inherited:
		return t.remark(e, caution, "this run takes over the pending approval, soak time or `between` tasks of run "+b.From)
	case event.UndoDone:
		return t.undone(e, b)
	case module.Downtime:
		return t.announceOutages(b)
	case event.StageStarted:
		return append(t.opening(event.StepStarted{}), t.paint(accent, t.pick("▸", ">"))+" step "+t.paint(strong, Clean(b.Stage)))
	case event.StageDone:
		return append(t.opening(event.StepStarted{}), t.stageDone(b))
	case event.Interrupted:
		connecting := len(t.steps) == 0 && t.start.Tasks > 0 && t.start.Command != "release"
		if !t.acted && (t.planning || connecting) {
			return t.remark(e, caution, "Interrupted while planning; nothing was changed.")
		}
		const finishing = "Interrupted: finishing the running changes, reverting temporary changes where safe, then stopping."
		if b.Count == 1 && t.Replay { // the reader's Ctrl-C does not reach the run
			return t.remark(e, caution, finishing)
		}
		if b.Count == 1 {
			return t.remark(e, caution, finishing+" Interrupt again to stop now.")
		}
		return t.remark(e, bad, "Interrupted again: stopping now.")
	case event.RunDone:
		return slices.Concat(t.summary(e, b), t.leftOut(b.Summary.LeftOut), t.closing)
	default:
		if lines := t.turn(e); lines != nil {
			return append(t.opening(event.StepStarted{}), lines...)
		}
	}
	return nil
}

func (t transcript) noted(e event.Event, b event.Note, s *stepState) []string {
	if b.Printed {
		return t.printed(e, b)
	}
	if b.Result && e.Step == "" { // what a script prints stays as it is
		return strings.Split(Clean(b.Text), "\n")
	}
	if b.Result && s != nil && s.planning && slices.Contains(t.active, s) {
		if t.Level >= Verbose || t.warnedBy[e.Host+b.Text] != e.Step { // a task may be planned again
			s.notes.add(b.Text, e.Host)
		}
		t.warnedBy[e.Host+b.Text] = e.Step
	} else if t.Level >= Verbose || b.Result {
		return t.remark(e, dim, b.Text)
	}
	return nil
}

func (t transcript) foldedRemarks(notes folded[string], r role) (lines []string) {
	for _, text := range notes.keys {
		t.sortHosts(notes.on[text])
		lines = append(lines, t.remark(event.Event{Host: strings.Join(notes.on[text], ", ")}, r, text)...)
	}
	return lines
}

// announceOutages shows each unplanned outage once. Its task may wait for minutes before it fails.
func (t transcript) announceOutages(d module.Downtime) (lines []string) {
	if d.Error == "" && len(t.shownDown) == 0 {
		return nil
	}
	var down []int
	now, _ := t.overall.NotRunning()
	for _, o := range now.Unplanned() {
		down = append(down, o.ID)
		if !slices.Contains(t.shownDown, o.ID) {
			lines = append(lines, t.beside(t.statusSymbol(event.Failed)+" ", bad, summary.Outages{o}.Text()+": "+o.Error)...)
		}
	}
	t.shownDown = down
	return lines
}

// opening is the heading of what is done, before its first task.
func (t transcript) opening(b event.StepStarted) []string {
	if b.Planning || t.acted || t.start.Command == "" {
		return nil
	}
	t.acted = true
	run := t.start
	title := strings.ToUpper(run.Command[:1]) + run.Command[1:]
	if run.Runbook != run.Command { // a prompt has no runbook
		title += " " + run.Runbook
	}
	text := t.paint(strong, title) + onCluster(run.Cluster)
	size := Count(len(run.Hosts), "host")
	if !t.scripted() {
		size += ", " + Count(run.Tasks-run.Reserved, "task")
	}
	if run.Reserved > 0 {
		size += " plus loops"
	}
	lines := []string{"", text + t.paint(dim, " ("+size+")") + t.where()}
	if t.Logs != nil && (run.Command == "apply" || run.Command == "resume") { // said now: a terminal that hangs up shows nothing more
		lines = append(lines, t.suggest("From another terminal:", "pxrun runs follow "+t.run+t.Flags)...)
	}
	return append(lines, "")
}

// brief reports whether routine is left out: in a rollout, without -v. A recorded run is shown whole.
func (t transcript) brief() bool { return t.rolls && t.Level < Verbose && !t.Replay }

// scripted reports whether a script decides on the tasks, so that nobody knows how many there will be.
func (t *tracker) scripted() bool { return t.start.Command != "" && t.start.Tasks == 0 }

func (t transcript) stageDone(b event.StageDone) string {
	line := fmt.Sprintf("%s step %s", t.statusSymbol(event.OK), t.paint(strong, Clean(b.Stage)))
	if b.Before {
		return line + t.paint(dim, "  was already done")
	}
	return line + t.paint(dim, "  "+Duration(b.Duration))
}

func (t transcript) connection(e event.Event, b event.HostConnected) []string {
	if b.Error != "" || t.Level < Trace {
		return nil
	}
	return []string{t.Connected(e.Host, b)}
}

func (t transcript) remark(e event.Event, r role, text string) []string {
	if e.Host != "" {
		text = e.Host + ": " + text
	}
	mark := t.paint(r, "!")
	if r == dim {
		mark = t.noteMark()
	}
	return t.marked(mark, Clean(t.Advice(withoutRemedy(text))))
}

// marked wraps a text behind a mark of one column.
func (t transcript) marked(mark, text string) []string {
	lines := wrap(text, t.Width-4)
	for i, line := range lines {
		lines[i], mark = mark+" "+line, " "
	}
	return lines
}

func (t transcript) undone(e event.Event, b event.UndoDone) []string {
	if b.ByChange {
		return nil
	}
	what := cmp.Or(b.Summary, b.ID)
	e.Host = cmp.Or(b.About, e.Host)
	if b.Error == "" {
		return t.remark(e, dim, prose.UndoOutcome(what, b.Code))
	}
	return t.remark(e, bad, "could not be reverted: "+what+": "+b.Error)
}

// ended is the paragraph of a task: how it ended, what was changed, what went wrong.
func (t transcript) ended(s *stepState, b event.StepDone) []string {
	if s == nil || s.wasUnused(b) {
		return nil
	}
	if s.planning {
		return t.foldedRemarks(s.notes, dim)
	}
	if t.brief() && isDone(b.Status) && len(s.problems) == 0 && (s.inBlock || len(s.made) == 0) {
		return nil
	}
	name := t.taskTitle(s.module, stepName(s.path, t.start.Runbook))
	line := fmt.Sprintf("%s %s  %s", t.statusSymbol(b.Status), pad(name, 32), t.outcome(s, b))
	lines := []string{line + t.paint(dim, "  "+Duration(b.Duration))}
	var made []plannedChange
	for _, c := range s.made {
		if !t.brief() || !c.Impact.Routine || c.Risk != module.RiskNone {
			made = append(made, plannedChange{Change: *c})
		}
	}
	if len(s.items) > 0 { // they ended in any order
		slices.SortStableFunc(made, func(a, b plannedChange) int {
			first, second := itemOf(a.Change), itemOf(b.Change)
			return cmp.Or(len(first)-len(second), strings.Compare(first, second))
		})
	}
	for _, g := range groupChanges(made) {
		t.sortHosts(g.hosts)
		mark, r := symbol(g.Change)
		lines = append(lines, fmt.Sprintf("    %s %s  %s", t.paint(r, mark), hostList(g.hosts, 4), t.fit(headline(Clean(g.Summary)), t.Width-10-len(hostList(g.hosts, 4)))))
	}
	if len(s.problems) > 0 {
		t.lastError = summary.Gist(s.problems[0].bare())
		t.sinceError = 0
		inner := t.Look
		if inner.Width > 0 {
			inner.Width -= 4
		}
		slices.SortStableFunc(s.problems, func(a, b Problem) int { return t.place(a.Host) - t.place(b.Host) })
		text := strings.TrimSuffix(inner.Problems(withoutRemedies(s.problems)), "\n")
		for line := range strings.SplitSeq(text, "\n") {
			lines = append(lines, "    "+line)
		}
	}
	return lines
}

// sortHosts brings hosts into the order of the run, whichever came first.
func (t transcript) sortHosts(hosts []string) {
	slices.SortStableFunc(hosts, func(a, b string) int { return t.place(a) - t.place(b) })
}

func (t transcript) place(host string) int { return t.places[host] }

func (t transcript) outcome(s *stepState, b event.StepDone) string {
	if t.endedAsBefore(s, b.Status) {
		return t.paint(dim, doneBefore)
	}
	if len(s.outcome) == 0 {
		text := statusWord(b.Status)
		if s.reason != "" {
			text += ": " + Clean(s.reason)
		}
		return t.paint(statusRole(b.Status), text)
	}
	var parts []string
	for _, status := range s.outcomes() {
		text := statusWord(status)
		if len(s.hosts) > 1 {
			text = fmt.Sprintf("%d %s", s.outcome[status], text)
		}
		parts = append(parts, t.paint(statusRole(status), text))
	}
	return strings.Join(parts, ", ")
}

// since shows for how long something has been going on: 0:07, 12:34.
func since(began, now time.Time) string {
	d := max(now.Sub(began), 0)
	return fmt.Sprintf("%d:%02d", int(d.Minutes()), int(d.Seconds())%60)
}

// outputLines cleans and formats each line of a command's output.
func outputLines(o event.Output, format func(string) string) (lines []string) {
	for line := range o.Lines() {
		lines = append(lines, format(Clean(line)))
	}
	return lines
}
