package engine

import (
	"context"
	"fmt"
	"math"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// If a resume cannot determine whether finished work must run again (a doubt), the user chooses to continue or to start
// over. The choice arrives as Config.OnDoubt. This file applies it, and writes it to the journal so that later resumes do
// not ask again.
//
// A choice concerns one call: a task evaluated for one host and item. Choice.Position is its place among the journal's events.

// decideWithChoice decides what the resume does with a call. If the facts about the call leave a doubt, the first
// matching rule applies:
//
//  1. mayAsk forbids a question, or the user has already chosen to continue for the same call, reason and doubt ID. The resume continues.
//  2. Config.OnDoubt has a choice. That choice is applied and recorded.
//  3. The decision is resume.Ask, so that the controller asks the user.
//
// doubtID, stored as Choice.Occasion, distinguishes two doubts with the same call and reason. If a task was edited, for example,
// doubtID is the digest of its new arguments, so that a second edit raises the question again.
func (w *pastWork) decideWithChoice(pc pastCall, facts resume.History, doubtID string) resume.Decision {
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
func (w *pastWork) choose(pc pastCall, chosen resume.Decision, doubtID string) resume.Decision {
	if chosen.Action != resume.Ask {
		w.addChoice(progress.Choice{Work: pc.work(), Decision: chosen, Occasion: doubtID})
	}
	return chosen
}

func (w *pastWork) wasChosenBefore(choice progress.Choice) bool {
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

func (w *pastWork) addChoice(choice progress.Choice) {
	w.mu.Lock()
	defer w.mu.Unlock()
	choice.Position = positionOfThisProcess
	w.Choices = append(w.Choices, choice)
}

func (w *pastWork) listChoices() []progress.Choice {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.Choices
}

// recordChoices writes to the journal what later resumes must respect. If the plan is blocked, the choices are omitted.
// An edit of the runbook is still recorded, because the controller has already accepted the new files.
func (r *run) recordChoices(ctx context.Context, blocked bool) error {
	w := r.b.past
	if w == nil {
		return nil
	}
	chosen := progress.Chosen{Edited: r.e.cfg.Edited}
	chosen.Choices = lists.Filter(w.listChoices(), func(c progress.Choice) bool { return !blocked && c.Position == positionOfThisProcess })
	if !chosen.Edited && len(chosen.Choices) == 0 {
		return nil
	}
	if err := r.e.cfg.Bus.Emit(ctx, "", "", chosen); err != nil {
		return fmt.Errorf("the journal cannot be written, so no changes are made: %w", err)
	}
	return nil
}
