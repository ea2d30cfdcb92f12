package engine

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
)

// If a resume cannot determine whether finished work must run again (a doubt), the user chooses to continue or to start
// over. The choice arrives as Config.OnDoubt. This file applies it, and writes it to the journal so that later resumes do
// not ask again.
//
// Suppose that a runbook reads the latest version, downloads that version, and restarts a service. On resume, the read prints
// another version, and the user is asked about it. That one choice concerns:
//
//  1. the read itself (choiceAboutCall);
//  2. the read and both later tasks, if the user starts over (startsOver);
//  3. the download, because it uses the read's output (choiceAboutUsedRead).
//
// A choice is used up once the task has run again. The lookups therefore compare positions, which number the journal's events.

// resumeChoices has the user's choices, from the journal and from this process.
type resumeChoices struct {
	*pastWork
	mu  sync.Mutex
	all []progress.Choice // the oldest first
}

// decideWithChoice decides what the resume does with a call. If the facts about the call leave a doubt, the first
// matching rule applies:
//
//  1. mayAsk forbids a question, or the user has already chosen to continue for the same call, reason and doubt ID. The resume continues.
//  2. Config.OnDoubt has a choice. That choice is applied and recorded.
//  3. The decision is resume.Ask, so that the controller asks the user.
//
// doubtID, stored as Choice.Occasion, distinguishes two doubts with the same call and reason. If a task was edited, for example,
// doubtID is the digest of its new arguments, so that a second edit raises the question again.
func (w *resumeChoices) decideWithChoice(pc pastCall, facts resume.History, doubtID string) resume.Decision {
	byFacts := decisionWithoutChoice(facts)
	if byFacts.Action != resume.Ask {
		return byFacts
	}
	toContinue := progress.Choice{Work: pc.work(), Decision: resume.Decide(facts, resume.ChoiceContinue), Occasion: doubtID}
	mayAsk := w.mayAsk(pc.node) || facts.AnswerChanged || facts.Booted // A new answer or a boot raises a question even after a crash.
	if !mayAsk || w.wasChosenBefore(toContinue) {
		return toContinue.Decision
	}

	facts.BeforePlace = pc.node.index < w.place
	return w.choose(pc, resume.Decide(facts, w.engine.cfg.OnDoubt), doubtID)
}

// choose records a decision as the user's choice, unless it is still a question, and returns it.
func (w *resumeChoices) choose(pc pastCall, chosen resume.Decision, doubtID string) resume.Decision {
	if chosen.Action != resume.Ask {
		w.addChoice(progress.Choice{Work: pc.work(), Decision: chosen, Occasion: doubtID})
	}
	return chosen
}

func (w *resumeChoices) wasChosenBefore(choice progress.Choice) bool {
	for _, earlier := range w.listChoices() {
		earlier.Position = choice.Position
		if earlier == choice {
			return true
		}
	}
	return false
}

// positionOfThisProcess is the journal position given to choices made in this process. It is later than every recorded position.
const positionOfThisProcess = math.MaxInt

// mayAsk reports whether the user can be asked about a task. The resume after a crash asks only if the runbook was edited.
func (w *pastWork) mayAsk(n *node) bool {
	isAfterCrash := w.engine.cfg.Replay
	return n.isUserTask() && (!isAfterCrash || w.engine.cfg.Edited)
}

func (w *resumeChoices) addChoice(choice progress.Choice) {
	w.mu.Lock()
	defer w.mu.Unlock()
	choice.Position = positionOfThisProcess
	w.all = append(w.all, choice)
}

func (w *resumeChoices) listChoices() []progress.Choice {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.all
}

// recordChoices writes to the journal what later resumes must respect. If the plan is blocked, the choices are omitted.
// An edit of the runbook is still recorded, because the controller has already accepted the new files.
func (r *run) recordChoices(ctx context.Context, blocked bool) error {
	w := r.b.past
	if w == nil {
		return nil
	}
	chosen := progress.Chosen{Edited: r.e.cfg.Edited}
	chosen.Choices = lists.Filter(w.choices.listChoices(), func(c progress.Choice) bool { return !blocked && c.Position == positionOfThisProcess })
	if !chosen.Edited && len(chosen.Choices) == 0 {
		return nil
	}
	if err := r.e.cfg.Bus.Emit(ctx, "", "", chosen); err != nil {
		return fmt.Errorf("the journal cannot be written, so no changes are made: %w", err)
	}
	return nil
}

// choiceAboutCall returns the newest choice that the user has made about a call since it finished, or the zero value.
func (w *resumeChoices) choiceAboutCall(pc pastCall) progress.Choice {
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
func (w *resumeChoices) callStartsOver(pc pastCall) bool {
	return w.startsOver(pc.node, pc.host, pc.recorded.Latest())
}

// startsOver reports whether the user has chosen to start over at task n or an earlier task.
func (w *resumeChoices) startsOver(n *node, host string, sincePosition int) bool {
	return slices.ContainsFunc(w.listChoices(), func(c progress.Choice) bool {
		return c.Action == resume.StartOver && c.Position >= sincePosition && w.startingOverIncludes(c, n, host)
	})
}

func (w *resumeChoices) startingOverIncludes(c progress.Choice, n *node, host string) bool {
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
func (w *resumeChoices) choiceAboutUsedRead(n *node, host string, sincePosition int) (_ progress.Choice, found bool) {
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
func (w *resumeChoices) actsOnNewAnswer(n *node, host string) bool {
	const startOfRun = 0
	choice, found := w.choiceAboutUsedRead(n, host, startOfRun)
	return found && choice.Action == resume.Skip && n.hasImperativeModule()
}

// repeatedReadPrefix begins the doubt ID of a choice that makes a read or check run again, as in "answer 12".
const repeatedReadPrefix = "answer "

func choiceRepeatsRead(c progress.Choice) bool {
	return strings.HasPrefix(c.Occasion, repeatedReadPrefix)
}

// applyChoiceToLateDoubts settles all recorded doubts, if the user has made a choice.
func (w *resumeChoices) applyChoiceToLateDoubts() {
	for _, doubt := range w.LateDoubts {
		doubt.Action = w.engine.cfg.OnDoubt.Action()
		if userHasChosen := doubt.Action != resume.Ask; userHasChosen {
			w.addChoice(doubt)
		}
	}
}
