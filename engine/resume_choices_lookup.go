package engine

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// When a resume is in doubt about finished work, it asks the user, who chooses to continue (resume.Skip) or to start over.
// The choice is stored in the journal. This file looks up the stored choices that concern a task (node).
//
// Suppose that a runbook reads the latest version, downloads that version, and restarts a service. On resume, the read prints
// another version, and the user is asked about it. That one choice concerns:
//
//  1. the read itself (choiceAboutCall);
//  2. the read and both later tasks, if the user starts over (startsOver);
//  3. the download, because it uses the read's output (choiceAboutUsedRead).
//
// A choice is used up once the task has run again. The lookups therefore compare positions, which number the journal's events.

// choiceAboutCall returns the newest choice that the user has made about a call since it finished, or the zero value.
func (w *pastWork) choiceAboutCall(pc pastCall) progress.Choice {
	task, item := pc.recorded, pc.call.item
	finishedAt := task.End
	if onlyItemFinished := !task.IsDone() && task.HasMade(item); onlyItemFinished {
		finishedAt = task.MadeAt(item)
	}
	for _, c := range slices.Backward(w.listChoices()) {
		if c.Work == pc.work() && c.Position > finishedAt {
			return c
		}
	}
	return progress.Choice{}
}

// callStartsOver is startsOver for the choices made since the call's task last ran.
func (w *pastWork) callStartsOver(pc pastCall) bool {
	return w.startsOver(pc.node, pc.host, pc.recorded.Latest())
}

// startsOver reports whether the user has chosen to start over at task n or an earlier task.
func (w *pastWork) startsOver(n *node, host string, sincePosition int) bool {
	return slices.ContainsFunc(w.listChoices(), func(c progress.Choice) bool {
		return c.Action == resume.StartOver && c.Position >= sincePosition && w.startingOverIncludes(c, n, host)
	})
}

func (w *pastWork) startingOverIncludes(c progress.Choice, n *node, host string) bool {
	first := w.book.byPath(c.Step)
	if first == nil { // An edit has removed the task.
		return false
	}
	if c.Host != host && (!first.once() || c.Reason == resume.Chosen) { // Only a doubt about a run_once task applies to all hosts.
		return false
	}
	if first == n { // A choice about one for_each item does not repeat the other items.
		return n.task.Items == nil || c.Reason == resume.Chosen
	}
	// The choice is about the retry of one item. If n has the same item, that item has its own choice.
	if c.Reason == resume.RetryMayRevert && w.startsOverByItem(first, n, host) {
		return false
	}
	return first.index < n.index
}

// choiceAboutUsedRead finds the newest choice that repeats a read whose output task n uses on a host.
func (w *pastWork) choiceAboutUsedRead(n *node, host string, sincePosition int) (_ progress.Choice, found bool) {
	for _, c := range slices.Backward(w.listChoices()) {
		if !choiceRepeatsRead(c) || c.Position < sincePosition || !n.refersToTaskAt(c.Step) {
			continue
		}
		// The task uses another host's output if the read runs only once, or not on this host.
		if read := w.book.byPath(c.Step); c.Host == host || read.once() || !read.includes(host) {
			return c, true
		}
	}
	return progress.Choice{}, false
}

// actsOnNewAnswer reports whether task n is a command that uses a read's new output, with which the user has chosen to continue.
// Such a command, like the download, makes later tasks run again only if they use its result or write the same file.
// That limit still applies after the command has run, so a used-up choice counts too.
func (w *pastWork) actsOnNewAnswer(n *node, host string) bool {
	const startOfRun = 0
	choice, found := w.choiceAboutUsedRead(n, host, startOfRun)
	return found && choice.Action == resume.Skip && n.hasImperativeModule()
}

// repeatedReadPrefix begins the doubt ID of a choice that makes a read or check run again, as in "answer 12".
const repeatedReadPrefix = "answer "

func choiceRepeatsRead(c progress.Choice) bool {
	return strings.HasPrefix(c.Occasion, repeatedReadPrefix)
}
