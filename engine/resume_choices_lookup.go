package engine

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// When a resume is in doubt about finished work, the user chooses to continue (resume.Skip) or to start over. This file finds
// the recorded choices that apply to a call: a task evaluated for one host and item. A choice can apply in three ways:
//
//  1. It is about the call itself (choiceAboutCall).
//  2. It starts over at that task or an earlier one, which includes the tasks that follow (startsOver).
//  3. It is about a read-only command (a read) whose output (answer) the call uses (choiceAboutUsedRead).
//
// A choice expires once the call has run again. A position, the number of an event in the journal, shows which came first.

// choiceAboutCall returns the newest choice about the call itself that is yet to be carried out, or the zero value.
func (w *pastWork) choiceAboutCall(pc pastCall) progress.Choice {
	finishedAt := pc.recorded.End
	if !pc.recorded.IsDone() && pc.recorded.HasMade(pc.call.item) { // The task has not finished, but this item has.
		finishedAt = pc.recorded.MadeAt(pc.call.item)
	}
	for _, c := range slices.Backward(w.listChoices()) {
		if c.Work == pc.work() && c.Position > finishedAt {
			return c
		}
	}
	return progress.Choice{}
}

// callStartsOver reports whether the user has chosen to start over at or before a call, since its task last ran.
func (w *pastWork) callStartsOver(pc pastCall) bool {
	return w.startsOver(pc.node, pc.host, pc.recorded.Latest())
}

// startsOver reports whether the user has chosen to start over at task n or an earlier task. Only choices since the given
// journal position count.
func (w *pastWork) startsOver(n *node, host string, position int) bool {
	return slices.ContainsFunc(w.listChoices(), func(c progress.Choice) bool {
		if c.Action != resume.StartOver || c.Position < position {
			return false
		}
		from := w.book.byPath(c.Step)
		if from == nil { // An edit has removed the task.
			return false
		}
		if c.Host != host && !from.once() { // Only a choice about a run_once task applies to all hosts.
			return false
		}
		if from == n { // A choice about one for_each item does not repeat the other items.
			return n.task.Items == nil
		}
		return from.index < n.index
	})
}

// choiceAboutUsedRead finds the newest choice that repeats a read whose output task n uses on a host. Only choices since the
// given journal position count.
func (w *pastWork) choiceAboutUsedRead(n *node, host string, position int) (_ progress.Choice, found bool) {
	for _, c := range slices.Backward(w.listChoices()) {
		if !choiceRepeatsRead(c) || c.Position < position || !n.refersToTaskAt(c.Step) {
			continue
		}
		// The task uses another host's answer if the read runs only once, or not on this host.
		if read := w.book.byPath(c.Step); c.Host == host || read.once() || !read.includes(host) {
			return c, true
		}
	}
	return progress.Choice{}, false
}

// actsOnNewAnswer reports whether task n is a command that uses a read whose output has changed, and the user has chosen to
// continue. That choice keeps the later tasks finished after the command has run, so here it does not expire.
func (w *pastWork) actsOnNewAnswer(n *node, host string) bool {
	const startOfRun = 0
	choice, found := w.choiceAboutUsedRead(n, host, startOfRun)
	return found && choice.Action == resume.Skip && n.hasImperativeModule()
}

// repeatedReadPrefix marks a choice after which a read or check runs again. The journal has no field for that, so the mark is
// the start of Choice.Label, the text that identifies the question, as in "answer 12".
const repeatedReadPrefix = "answer "

// choiceRepeatsRead reports whether a choice makes a read run again, so that later tasks get its new answer.
func choiceRepeatsRead(c progress.Choice) bool {
	return strings.HasPrefix(c.Label, repeatedReadPrefix)
}
