package engine

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// If a resume cannot determine whether finished work must run again (a doubt), the user chooses to continue or to
// start over. This file applies those choices, records them for later resumes, and lists the decisions in the plan.

// thisProcess is the journal position given to choices made in this process. It is later than every recorded position.
const thisProcess = math.MaxInt

// occasions maps each reason for a doubt to a string that identifies this occurrence (progress.Choice.Occasion). A
// recorded choice is reused only for the same occurrence.
type occasions map[resume.Reason]string

// isUserTask reports whether the task is neither in a built-in runbook nor in a hook. A resume asks only about such
// tasks.
func (n *node) isUserTask() bool { return n.task.Procedure == "" && !n.task.Aside }

func (w *pastWork) mayAsk(n *node) bool { return n.isUserTask() && (!w.e.cfg.Replay || w.e.cfg.Edited) }

// decide applies the rules to a call, with the choice that an earlier resume or this one has made.
func (w *pastWork) decide(pc pastCall, h resume.History, when occasions) resume.Decision {
	decision := resume.Decide(h, "")
	if decision.Action != resume.Ask {
		return decision
	}
	continued := progress.Choice{Work: pc.work(), Decision: resume.Decide(h, resume.ChoiceContinue), Occasion: when[decision.Reason]}
	isSameDoubt := func(c progress.Choice) bool {
		c.Position = 0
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

// startsOver reports whether somebody has chosen, after a position of the journal, to start over at a task or before it.
func (w *pastWork) startsOver(n *node, host string, position int) bool {
	return slices.ContainsFunc(w.listChoices(), func(c progress.Choice) bool {
		if c.Action != resume.StartOver || c.Position < position {
			return false
		}
		from := w.b.byPath(c.Step)
		if from == nil || (c.Host != host && !from.once()) {
			return false
		}
		return from.index < n.index || (from == n && n.task.Items == nil)
	})
}

// choiceOn returns the newest choice about the call itself that is yet to be carried out, or the zero value.
func (w *pastWork) choiceOn(pc pastCall) progress.Choice {
	position := pc.recorded.End
	if made := pc.recorded.MadeAt(pc.call.item); made > 0 && !pc.recorded.IsDone() {
		position = made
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
	_, is := w.reopened.Load(blockHost{block, host})
	return is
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

// rejectDoubts fails if a plan has a question that nobody has answered.
func (p *Plan) rejectDoubts() error {
	doubts := lists.Filter(p.Resume, func(item resume.Item) bool { return item.Action == resume.Ask })
	if len(doubts) == 0 {
		return nil
	}
	return &resume.DoubtError{Doubts: doubts}
}

// recordResumeDecision adds the decision about a call to the plan. It leaves out the tasks that neither had nor have anything to do.
func (p *planner) recordResumeDecision(n *node, r resumption, hp *HostPlan) {
	w := p.b.past
	if w == nil || p.weighs || r.failure != nil {
		return
	}
	w.recordCauseOfWork(n, r.decision, hp)
	_, t := w.taskOn(n, hp.Host)
	hasWork := len(acts(hp.Changes)) > 0 || hp.Deferred != ""
	item := resume.Item{Decision: r.decision, Work: n.task.Name, Host: hp.Host, Old: r.oldValue, New: r.newValue}
	item.KeepsOld = r.keepsOld
	item.OldLost = r.oldLost
	listed := true
	switch item.Reason {
	case "", resume.Failed:
		listed = t.Latest() > 0 && (item.Reason != "" || !t.IsDone()) && hp.Skipped == ""
		item.Decision = resume.Decide(resume.History{}, "")
	case resume.Finished:
		if hasWork { // the plan restores the state
			item.Decision = resume.Decide(resume.History{Finished: true, WorkReverted: true}, resume.ChoiceStartOver)
		}
		listed = t.BegunItems[hp.Item] && n.causesWork()
	case resume.FollowsChange, resume.Edited, resume.Undone, resume.CleanedUp:
		listed = hp.mayChange()
	default:
	}
	if hp.Item != "" {
		item.Work += "[" + hp.Item + "]"
	}
	if listed {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.decisions[decisionKey{n.index, hp.Host, hp.Item}] = item
	}
}

// keepFinished lists a call as finished because its rolling block skips the host. An unanswered doubt is left
// unchanged.
func (w *pastWork) keepFinished(n *node, hp HostPlan) {
	if w == nil {
		return
	}
	key := decisionKey{n.index, hp.Host, hp.Item}
	if item := w.decisions[key]; item.Action == resume.StartOver || item.Action == resume.Retry {
		item.Decision = resume.Decide(resume.History{Finished: true}, "")
		w.decisions[key] = item
	}
}

type decisionKey struct {
	task       int
	host, item string
}

// listDecisions returns Plan.Resume.
func (w *pastWork) listDecisions() (items []resume.Item) {
	if w == nil {
		return nil
	}
	w.addLateDoubts()
	byPlace := func(a, b decisionKey) int {
		return cmp.Or(cmp.Compare(a.task, b.task), cmp.Compare(a.item, b.item), cmp.Compare(a.host, b.host))
	}
	for _, key := range slices.SortedFunc(maps.Keys(w.decisions), byPlace) {
		items = append(items, w.decisions[key])
	}
	return items
}
