package engine

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// The plan of a resumed run tells the user which earlier work is skipped, retried, started over or in doubt. This file
// builds that list, Plan.Resume. The planner adds an entry for each call (a task on one host, for one item), and gets the
// sorted list from listDecisions.

// recordResumeDecision adds the decision about a call to the plan. It leaves out the tasks that neither had nor have anything to do.
func (p *planner) recordResumeDecision(n *node, r resumption, hp *HostPlan) {
	w := p.b.past
	isTrialPlan := p.weighs // It only finds out whether a host has work, and is not shown.
	if w == nil || isTrialPlan || r.failure != nil {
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
	case "", resume.Failed: // Started but unfinished work is listed as a retry.
		wasStarted := t.Latest() > 0
		isUnfinished := item.Reason == resume.Failed || !t.IsDone()
		listed = wasStarted && isUnfinished && hp.Skipped == ""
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

// rejectDoubts fails if a plan has a question that nobody has answered.
func (p *Plan) rejectDoubts() error {
	doubts := lists.Filter(p.Resume, func(item resume.Item) bool { return item.Action == resume.Ask })
	if len(doubts) == 0 {
		return nil
	}
	return &resume.DoubtError{Doubts: doubts}
}
