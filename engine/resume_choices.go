package engine

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// If a resume cannot determine whether finished work must run again (a doubt), the user chooses to continue or to start
// over. The choice arrives as Config.OnDoubt. This file applies it, and writes it to the journal so that later resumes do
// not ask again.
//
// A choice concerns one call: a task evaluated for one host and item. A position is a place in the order of the journal's
// entries, so comparing positions shows whether a call has run since a choice. A read is a read-only command, and its answer
// is its output.

// decide turns the facts about a call into a decision. For a doubt, it reuses an earlier choice to continue, or else applies
// and records the choice of this resume. Without either, the action is resume.Ask.
func (w *pastWork) decide(pc pastCall, h resume.History, when occasions) resume.Decision {
	decision := resume.Decide(h, "")
	if decision.Action != resume.Ask {
		return decision
	}
	continued := progress.Choice{Work: pc.work(), Decision: resume.Decide(h, resume.ChoiceContinue), Occasion: when[decision.Reason]}
	isSameDoubt := func(c progress.Choice) bool {
		c.Position = 0 // It does not matter when the choice was made.
		return c == continued
	}
	mayAsk := w.mayAsk(pc.node) || h.AnswerChanged // after a crash, only confirmLostAnswer finds that
	if !mayAsk || slices.ContainsFunc(w.listChoices(), isSameDoubt) {
		return continued.Decision
	}
	if decision = resume.Decide(h, w.e.cfg.OnDoubt); decision.Action != resume.Ask {
		w.addChoice(progress.Choice{Work: pc.work(), Decision: decision, Occasion: continued.Occasion})
	}
	return decision
}

// thisProcess is the journal position given to choices made in this process. It is later than every recorded position.
const thisProcess = math.MaxInt

// occasions maps each reason for a doubt to a string that identifies this occurrence (progress.Choice.Occasion). A
// recorded choice is reused only for the same occurrence.
type occasions map[resume.Reason]string

// isUserTask reports whether the task is neither in a built-in runbook nor in a hook. A resume asks only about such
// tasks.
func (n *node) isUserTask() bool { return n.task.Procedure == "" && !n.task.Aside }

// mayAsk reports whether the user can be asked about a task. The replay after a crash asks only if the runbook was edited.
func (w *pastWork) mayAsk(n *node) bool { return n.isUserTask() && (!w.e.cfg.Replay || w.e.cfg.Edited) }

func (w *pastWork) addChoice(choice progress.Choice) {
	w.mu.Lock()
	defer w.mu.Unlock()
	choice.Position = thisProcess
	w.Choices = append(w.Choices, choice)
}

func (w *pastWork) listChoices() []progress.Choice {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.Choices
}

// startsOver reports whether the user has chosen to start over at task n or an earlier task. Only choices since the given
// journal position count.
func (w *pastWork) startsOver(n *node, host string, position int) bool {
	return slices.ContainsFunc(w.listChoices(), func(c progress.Choice) bool {
		if c.Action != resume.StartOver || c.Position < position {
			return false
		}
		from := w.b.byPath(c.Step)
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

// callStartsOver reports whether the user has chosen to start over at or before a call, since its task last ran.
func (w *pastWork) callStartsOver(pc pastCall) bool {
	return w.startsOver(pc.node, pc.host, pc.recorded.Latest())
}

// choiceOn returns the newest choice about the call itself that is yet to be carried out, or the zero value.
func (w *pastWork) choiceOn(pc pastCall) progress.Choice {
	position := pc.recorded.End
	if made := pc.recorded.MadeAt(pc.call.item); made > 0 && !pc.recorded.IsDone() {
		position = made // The task has not finished, but this item has run.
	}
	for _, c := range slices.Backward(w.listChoices()) {
		if c.Work == pc.work() && c.Position > position {
			return c
		}
	}
	return progress.Choice{}
}

// choiceOnAnswer finds a choice, made since the call's last change, that repeats a read whose output the call uses.
func (w *pastWork) choiceOnAnswer(pc pastCall) (_ progress.Choice, found bool) {
	for _, c := range slices.Backward(w.listChoices()) {
		usesIt := func(r Ref) bool { return r.Path == c.Step }
		if !usesCurrentAnswer(c) || c.Position < pc.recorded.LastChange || !slices.ContainsFunc(pc.node.task.refers(nil), usesIt) {
			continue
		}
		// The call uses another host's answer if the read runs only once, or not on this host.
		if read := w.b.byPath(c.Step); c.Host == pc.host || read.once() || !read.includes(pc.host) {
			return c, true
		}
	}
	return progress.Choice{}, false
}

// actsOnNewAnswer reports whether a command uses an answer with which somebody has chosen to continue. Finished work after
// that command stays finished.
func (w *pastWork) actsOnNewAnswer(n *node, host string) bool {
	choice, found := w.choiceOnAnswer(pastCall{node: n, host: host})
	return found && choice.Action == resume.Skip && n.isImperative(nil)
}

type blockHost struct {
	block *Rolling
	host  string
}

// isReopened reports whether work starts over on a host that a rolling block has finished.
func (w *pastWork) isReopened(block *Rolling, host string) bool {
	if w == nil {
		return false
	}
	_, reopened := w.reopened.Load(blockHost{block, host})
	return reopened
}

// recordChoices writes to the journal what later resumes must respect. An edit counts even if the plan is blocked,
// because the controller has already accepted the new files.
func (r *run) recordChoices(ctx context.Context, blocked bool) error {
	w := r.b.past
	if w == nil {
		return nil
	}
	chosen := progress.Chosen{Edited: r.e.cfg.Edited}
	chosen.Choices = lists.Filter(w.listChoices(), func(c progress.Choice) bool { return !blocked && c.Position == thisProcess })
	if !chosen.Edited && len(chosen.Choices) == 0 {
		return nil
	}
	if err := r.e.cfg.Bus.Emit(ctx, "", "", chosen); err != nil {
		return fmt.Errorf("the journal cannot be written, so no changes are made: %w", err)
	}
	return nil
}

// currentAnswerPrefix starts the progress.Choice.Occasion of a choice after which a read or check runs again.
const currentAnswerPrefix = "answer "

func usesCurrentAnswer(c progress.Choice) bool {
	return strings.HasPrefix(c.Occasion, currentAnswerPrefix)
}
