package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/charmbracelet/x/ansi"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
)

// notDoneLines is how much of a long list of what was not done is shown without -v.
const notDoneLines = 4

// visibleLines is how much of a summary a terminal of 24 lines shows above the prompt.
const visibleLines = 23

// rehearsal is the command whose cluster ends with the run, so that nothing can be resumed or reverted.
const rehearsal = "rehearse"

// What follows a stop under a deadline, however it has ended.
const (
	afterUrgent  = "Do not resume this run: that would power the cluster off again. When the power is back:"
	startCluster = "pxrun apply cluster_start"
)

// summary shows the end of a run, beginning with the guests that are down.
func (t transcript) summary(e event.Event, b event.RunDone) []string {
	if t.start.Command == "plan" {
		return nil
	}
	run := t.overall.EndedBy(b)
	lines := t.result(e, b, run, t.standing(run, b.Summary.Nodes))
	if t.sinceError > 0 && t.Level < Verbose && len(run.Down) == 0 && t.hasShownCause(run) {
		short := lists.Without(withoutEmpty(lines), t.causes(run)...)
		if t.sinceError+t.height(short) <= visibleLines { // the error itself stays on the screen
			return short
		}
	}
	var down []string
	if len(run.Down) > 0 && !t.RolledBack {
		if lines[0] == "" {
			lines = lines[1:]
		}
		down = t.differences(run.Down)
		lines = slices.Concat([]string{""}, down, lines)
	}
	if len(b.Summary.Nodes) > 0 && t.Level < Verbose && t.overflows(lines) {
		compact := t.result(e, b, run, t.compactStanding(run, b.Summary.Nodes))
		lines = slices.Concat([]string{""}, down, withoutEmpty(compact))
	}
	if len(down) > 0 && t.overflows(lines) { // the first line may have left the screen
		lines = append(lines, t.downLines(run.Down.Text()+".")...)
	}
	return lines
}

func (t transcript) downLines(text string) []string {
	return t.beside(t.statusSymbol(event.Failed)+" ", bad, text)
}

// differences names every guest that is down, with its cause and its remedy if a verdict has judged it.
func (t transcript) differences(down summary.Outages) (lines []string) {
	var unjudged summary.Outages
	for _, o := range down {
		if o.Why == "" {
			unjudged = append(unjudged, o)
			continue
		}
		lines = append(lines, t.downLines(summary.Outages{o}.Text()+". Cause: "+o.Why+".")...)
		switch {
		case o.Remedy.Lead == "", t.start.Command == rehearsal: // The real guest is not down.
		case o.Remedy.Command == "":
			lines = append(lines, t.beside("  ", plain, o.Remedy.Lead)...)
		default:
			lines = append(lines, t.suggest("  "+Clean(o.Remedy.Lead), Clean(o.Remedy.Command))...)
		}
	}
	if len(unjudged) > 0 {
		lines = append(lines, t.downLines(unjudged.Text()+".")...)
	}
	return lines
}

// guestLines say which other guests were interrupted, or do not run.
func (t transcript) guestLines(run summary.Run) (lines []string) {
	for _, line := range run.GuestLines() {
		lines = append(lines, t.beside("", plain, line)...)
	}
	return lines
}

// hasShownCause reports whether the last error that was shown is the only reason why the run has stopped.
func (t transcript) hasShownCause(run summary.Run) bool {
	return len(run.Causes) == 1 && run.Causes[0].Text == t.lastError
}

// Recap is the short form of a recorded run. It always has the warnings and the summary. To fit the terminal, it omits
// the successful tasks, and then the notes and the error that the summary names.
func Recap(events []event.Event, o Options) string {
	const room = visibleLines - 2 // for the title, and who has started the run
	t := newTranscript(o)
	var warnings folded[string]
	var work, notable, end []string
	for _, e := range events {
		s := t.see(e)
		if s != nil && len(s.problems) > 0 {
			s.made = nil // the changes would bury the error
		}
		lines := t.lines(e, s)
		switch b := e.Body.(type) {
		case event.Warning:
			if lines != nil {
				warnings.add(b.Text, e.Host)
			}
		case event.RunDone:
			end = lines
		case event.RunStarted:
			notable = nil // a resume has superseded these errors
		case event.StepStarted, event.StageStarted: // would repeat a title
		default:
			work = append(work, lines...)
			if _, isNote := b.(event.Note); isNote || s != nil && len(s.problems) > 0 {
				notable = append(notable, lines...)
			}
		}
	}
	run := t.overall.Run()
	withReason := end
	if t.hasShownCause(run) {
		end = lists.Without(end, t.causes(run)...)
	}
	shown := func() []string { return withoutEmpty(slices.Concat(t.foldedRemarks(warnings, caution), work, end)) }
	if t.height(shown()) > room {
		work = notable
	}
	if len(run.Causes) <= 1 && (run.Drains || t.height(shown()) > room) {
		work = nil
		end = withReason
	}
	return t.start.Runbook + onCluster(t.start.Cluster) + t.where() + " (-v shows all)\n" + strings.Join(shown(), "\n")
}

func onCluster(name string) string {
	if name == "" {
		return ""
	}
	return " on cluster " + name
}

func withoutEmpty(lines []string) []string {
	return lists.Without(lines, "")
}

// height is the number of rows that lines take on the terminal.
func (l Look) height(lines []string) int {
	return strings.Count(ansi.Hardwrap(strings.Join(lines, "\n"), l.Width, true), "\n") + 1
}

// overflows reports whether a summary, without its empty first line, is too long for the terminal.
func (t transcript) overflows(lines []string) bool {
	return t.Width > 0 && t.height(lines)-1 > visibleLines
}

// result says how the run has ended, where the hosts stand, and what to do next.
func (t transcript) result(e event.Event, b event.RunDone, run summary.Run, standing []string) []string {
	b.Duration = b.Elapsed(cmp.Or(t.Started, t.first), e.Time)
	tallies := tally(t.withoutEmptySlots(b.Summary.Steps), t.hosts)
	if t.start.Command == "" && b.Status == event.Changed { // release: a run without tasks
		done := t.paint(good, "Done.") + " " + t.revertedText() + "." + t.paint(dim, fmt.Sprintf("  %s, run %s", Duration(b.Duration), e.Run))
		return append([]string{"", done}, t.guestLines(run)...)
	}
	if b.Status == event.Deferred {
		return slices.Concat(t.hang("", t.verdict(b, run, tallies)), wrap(Clean(b.Reason), t.Width),
			standing, t.left(b.Summary), t.next(b))
	}
	if !t.acted && isDone(b.Status) {
		return slices.Concat(t.hang(t.verdict(b, run, tallies)), t.patchedLines(run.Patched), t.guestLines(run), t.partial(b.Summary.Partial), t.offline(b.Summary.Offline),
			t.undeclaredAfter(b.Summary.Undeclared), t.notInEffect(b.Summary.Findings, ""),
			t.recovery(b.Summary.Recovery), t.acceptedLines(b.Summary.Accepted), t.handledFailures(b.Summary))
	}
	lines := append(t.hang("", t.verdict(b, run, tallies)), t.causes(run)...)
	if !t.acted && t.start.Command != "" && !slices.ContainsFunc(tallies, func(h hostTally) bool { return len(h.counts) != 1 || h.counts[event.NotRun] == 0 }) {
		return append(lines, t.patchedLines(run.Patched)...) // nothing was begun: why follows, with what to do
	}
	if t.Level >= Verbose {
		lines = append(lines, t.againstPlan(b)...)
	}
	showsTasks := !run.PlanFailed() && (!run.Drains || t.Level >= Verbose)
	buriesError := t.isScreen() && t.Level < Verbose && len(run.Causes) > 0 && (t.Replay || len(tallies) > shortRows)
	if showsTasks && !buriesError {
		lines = append(lines, t.table(tallies)...)
	}
	lines = append(lines, t.handledFailures(b.Summary)...)
	if t.RolledBack {
		return lines
	}
	lines = slices.Concat(lines, standing, t.partial(b.Summary.Partial), t.offline(b.Summary.Offline))
	if showsTasks {
		lines = append(lines, t.hang(t.notDone(b.Summary)...)...)
	}
	lines = slices.Concat(lines,
		t.undeclaredAfter(b.Summary.Undeclared),
		t.notInEffect(b.Summary.Findings, ""),
		t.left(b.Summary),
		t.recovery(b.Summary.Recovery),
	)
	if t.acted || t.Replay || t.scripted() { // otherwise the plan has just shown them
		lines = append(lines, t.acceptedLines(b.Summary.Accepted)...)
	}
	return append(lines, t.next(b)...)
}

func (t transcript) verdict(b event.RunDone, run summary.Run, tallies []hostTally) string {
	done, on := 0, 0
	for _, h := range tallies {
		done += h.done
		if h.done > 0 {
			on++
		}
	}
	tail := t.paint(dim, fmt.Sprintf("  %s, run %s", Duration(b.Duration), t.run))
	changed := Count(done, "change") + " made on " + Count(on, "host")
	sent := sentText(b.Summary.Sent)
	switch {
	case done > 0 && sent != "":
		tail = " " + sent + "." + tail
	case done > 0:
	case sent != "":
		changed = sent
	case t.broken > 0:
		changed = "no change was completed"
	default:
		changed = "nothing was changed"
	}
	if t.broken > 0 && !b.Summary.Rollback.LeftWhole() {
		was := " was"
		if t.broken > 1 {
			was = " were"
		}
		changed += "; " + Count(t.broken, "change") + was + " started and may be incomplete"
	}
	switch restored := t.revertedText(); {
	case t.restored+t.incomplete == 0:
	case done == 0 && t.broken == 0 && sent == "":
		changed = restored
	default:
		changed += "; " + restored
	}
	switch b.Status {
	case event.OK, event.Changed:
		if done == 0 && sent != "" {
			return t.paint(good, "Done.") + " " + sent + "." + tail
		}
		if done == 0 && len(HandledFailures(b.Summary, "")) > 0 {
			return t.paint(good, "Done.") + " No change was completed." + tail
		}
		if done == 0 && t.outage { // The closing step starts guests outside any task.
			return t.paint(good, "Done.") + " No task had anything to change." + tail
		}
		if done == 0 && t.scripted() {
			return t.paint(good, "Done.") + " Nothing was changed." + tail
		}
		if done == 0 {
			return t.paint(good, "No changes.") + " " + unchanged(b.Summary.Findings, b.Summary.Undeclared, b.Summary.Partial) + tail
		}
		proof := t.raw.proof(done)
		if len(run.Down) > 0 {
			proof = ""
		}
		return t.paint(good, "Done.") + " " + Count(done, "change") + " on " + Count(on, "host") + proof + "." + tail
	default:
		word := cmp.Or(statusWord(b.Status), "ended")
		if b.Status == event.NotRun && done > 0 {
			word = "not finished"
		}
		return t.paint(statusRole(b.Status), strings.ToUpper(word[:1])+word[1:]+":") + " " + changed + "." + tail
	}
}

// revertedText counts the completed and the incomplete undos separately.
func (t transcript) revertedText() string {
	reverted := Count(t.restored, "temporary change") + " reverted"
	switch {
	case t.incomplete == 0:
		return reverted
	case t.restored == 0:
		return Count(t.incomplete, "temporary change") + " not fully reverted"
	}
	return fmt.Sprintf("%s, %d not fully reverted", reverted, t.incomplete)
}

// notDone lists what was planned and did not happen. Hosts share a line where it is alike.
func (t transcript) notDone(s event.Summary) []string {
	if s.Rollback.LeftWhole() || abandoned(s) { // the rest of the upgrade is not owed, or one reason covers all tasks
		return nil
	}
	var lines, bare []string // bare are those that name no change
	for _, step := range s.Steps {
		name := stepName(step.Step, t.start.Runbook)
		var alike folded[string]
		own := map[string]string{}
		for _, h := range step.Hosts {
			for _, text := range notDoneTexts(h) {
				alike.add(eachFor(text, h.Host), h.Host)
				own[eachFor(text, h.Host)] = text
			}
		}
		if len(step.Hosts) == 0 && step.Status == event.NotRun {
			alike.add(step.Reason, "not run")
		}
		texts, hosts := alike.keys, alike.on
		if len(texts) > 1 { // where nothing was planned, nothing is missing
			texts = withoutEmpty(texts)
		}
		for _, text := range texts {
			line := fmt.Sprintf("  %s  %s", t.paint(strong, name), hostList(hosts[text], 4))
			if len(hosts[text]) == 1 {
				text = cmp.Or(own[text], text)
			}
			if text != "" {
				line += ": " + Clean(text)
			} else {
				bare = append(bare, line)
			}
			lines = append(lines, line)
		}
	}
	if len(bare) > manyTasks && len(bare) < len(lines) {
		lines = slices.DeleteFunc(lines, func(line string) bool { return slices.Contains(bare, line) })
		lines = append(lines, fmt.Sprintf("  and %d more tasks, for which the plan showed no change", len(bare)))
	} else if len(bare) > manyTasks && s.Recovery != nil { // they would bury its table
		lines = []string{"  " + Count(len(bare), "task")}
	}
	if len(lines) == 0 {
		return nil
	}
	if more := len(lines) - notDoneLines; more > 2 && t.isRecorded() && t.Level < Verbose {
		lines = append(lines[:notDoneLines], fmt.Sprintf("  and %d more: pxrun runs show %s -v%s", more, t.run, t.Flags))
	}
	return append([]string{"", "Not done:"}, lines...)
}

// isRecorded reports whether the reader can ask for more with the run's ID.
func (t transcript) isRecorded() bool {
	return (t.Logs != nil || t.Replay && t.isScreen()) && t.start.Command != rehearsal
}

func notDoneTexts(h event.HostSummary) []string {
	if len(h.NotDone) > 0 {
		return h.NotDone
	}
	if h.Status == event.NotRun {
		return []string{""}
	}
	return nil
}

// standing shows the state of each node, and what was installed.
func (t transcript) standing(run summary.Run, nodes nodestate.Nodes) (lines []string) {
	if len(nodes) > 0 || (run.Drains && run.Began) {
		lines = []string{"Nodes:"}
		for _, line := range slices.Concat(run.Hosts.Lines(), nodes.Cautions()) {
			lines = append(lines, t.hang("  "+Clean(line))...)
		}
	}
	for _, line := range run.Installed.Lines() {
		lines = append(lines, t.beside("", plain, line)...)
	}
	lines = slices.Concat(lines, t.patchedLines(run.Patched), t.guestLines(run))
	if len(lines) == 0 {
		return nil
	}
	return append([]string{""}, lines...)
}

// compactStanding has the facts of standing in fewer lines.
func (t transcript) compactStanding(run summary.Run, nodes nodestate.Nodes) []string {
	states := strings.Join(run.Hosts.Lines(), "; ") + "."
	lines := t.beside("Nodes: ", plain, strings.Join(append([]string{states}, nodes.Cautions()...), " "))
	return slices.Concat(lines, t.beside("", plain, strings.Join(run.Installed.Lines(), "\n")), t.patchedLines(run.Patched), t.guestLines(run))
}

// causes repeats why the run has stopped, since the error itself may have left the screen.
func (t transcript) causes(run summary.Run) (lines []string) {
	shownByPlan := !run.Began && !t.Replay
	if shownByPlan || len(run.Causes) == 0 {
		return nil
	}
	text := run.Causes[0].String()
	if more := len(run.Causes) - 1; more > 0 {
		text += " (and " + Count(more, "more problem") + " above)"
	}
	return t.beside("Reason: ", plain, t.Advice(text))
}
