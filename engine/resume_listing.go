package engine

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
)

// The plan of a resumed run tells the user which earlier work is skipped, retried, started over or in doubt. This file
// builds that list, Plan.Resume. The planner adds an entry for each call (a task on one host, for one item), and gets the
// sorted list from listDecisions.

// decisionKey identifies a call in the list. task is the task's index in the runbook.
type decisionKey struct {
	task       int
	host, item string
}

// resumeListing collects the decisions that the plan shows.
type resumeListing struct {
	*pastWork
	mu        sync.Mutex
	decisions map[decisionKey]resume.Item
}

// recordResumeDecision adds a call of task n to the list. r says how the call is resumed, and hp is its new plan.
func (p *planner) recordResumeDecision(n *node, r resumption, hp *HostPlan) {
	w := p.b.past // nil in a new run
	keepsOldFailure := r.replayedFailure != nil
	if w == nil || p.onlyLooksForWork() || keepsOldFailure {
		return
	}
	// If this call makes changes, finished commands after it may have to run again. Note that for their decisions.
	w.repeats.recordCauseOfWork(n, r.decision, hp)

	decision, isListed := w.listing.decisionToList(n, r.decision, hp)
	if !isListed {
		return
	}
	change := r.external
	w.listing.listItem(n, hp.Item, resume.Item{
		Decision: decision, Host: hp.Host, Retried: r.retriedTask,
		// A question about a changed value shows both values, and says which of them the run would continue with.
		Old: resume.Excerpt(change.oldValue, change.newValue), New: resume.Excerpt(change.newValue, change.oldValue),
		KeepsOld: change.keepsOld && decision.Action != resume.StartOver, OldLost: change.oldLost,
	})
}

func (w *resumeListing) listItem(n *node, key string, item resume.Item) {
	item.Work = n.task.Name
	if key != "" {
		item.Work += "[" + key + "]"
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.decisions[decisionKey{n.index, item.Host, key}] = item
}

// decisionToList says whether a call is listed, and with which decision. The given decision was made before the call was
// planned, so the plan hp may correct it: a finished file task starts over if the plan finds that the file is gone.
func (w *resumeListing) decisionToList(n *node, decision resume.Decision, hp *HostPlan) (_ resume.Decision, isListed bool) {
	_, recorded := w.hostAndProgressOf(n, hp.Host)
	switch decision.Reason {
	case simplyPlannedAgain, resume.Failed:
		return decisionToRetry, retriesStartedWork(decision.Reason, recorded, hp)
	case resume.Finished:
		hasWorkAgain := len(withoutQuestions(hp.Changes)) > 0 || hp.isDeferred()
		if hasWorkAgain { // So the work was reverted, and the plan restores it.
			decision = resume.Decide(resume.History{Finished: true, WorkReverted: true}, resume.ChoiceStartOver)
		}
		hadWork := recorded.BegunItems[hp.Item] && n.affectsLaterTasks() // Checks and drains do not count.
		return decision, hadWork
	case resume.FollowsChange, resume.Edited, resume.Undone, resume.CleanedUp: // The call starts over.
		return decision, hp.mayChange()
	case resume.Chosen:
		return decision, decision == chosenSkip || recorded.HasRecord()
	default:
		return decision, true
	}
}

// retriesStartedWork reports whether the plan hp tries a call again that the run has started, but has not finished.
func retriesStartedWork(reason resume.Reason, recorded progress.Task, hp *HostPlan) bool {
	wasStarted := recorded.HasRecord()
	isUnfinished := reason == resume.Failed || !recorded.IsDone()
	isSkippedNow := hp.Skipped != ""
	return wasStarted && isUnfinished && !isSkippedNow
}

// simplyPlannedAgain is the Reason of a call that needs no decision, because its module reads from the host what is left to do.
const simplyPlannedAgain resume.Reason = ""

var (
	decisionForFinishedWork = decisionWithoutChoice(resume.History{Finished: true})
	decisionToRetry         = decisionWithoutChoice(resume.History{})
)

// listAsFinished lists a call as finished because its rolling block skips the host. An unanswered doubt is left
// unchanged.
func (w *pastWork) listAsFinished(n *node, hp HostPlan) {
	if w == nil {
		return
	}
	key := decisionKey{n.index, hp.Host, hp.Item}
	if item := w.listing.decisions[key]; item.Action == resume.StartOver || item.Action == resume.Retry {
		item.Decision = decisionForFinishedWork
		w.listing.decisions[key] = item
	}
}

func (w *pastWork) listDecisions() (items []resume.Item) {
	if w == nil {
		return nil
	}
	w.listing.addLateDoubts() // The journal has the doubts that arose only after an earlier resume had begun to run.
	byPlace := func(a, b decisionKey) int {
		return cmp.Or(cmp.Compare(a.task, b.task), cmp.Compare(a.item, b.item), cmp.Compare(a.host, b.host))
	}
	for _, key := range slices.SortedFunc(maps.Keys(w.listing.decisions), byPlace) {
		items = append(items, w.listing.decisions[key])
	}
	return items
}

// addLateDoubts lists the recorded doubts in the plan, even if this plan cannot evaluate their calls either.
func (w *resumeListing) addLateDoubts() {
	for _, doubt := range w.LateDoubts {
		n := w.book.byPath(doubt.Step)
		if n == nil { // An edit has removed the task.
			continue
		}
		item := resume.Item{Decision: doubt.Decision, Host: doubt.Host}
		item.Action = w.engine.cfg.OnDoubt.Action()
		if doubt.Reason == resume.AnswerChanged {
			item.Old = "(not recorded)"
			item.New = "(read during the run)"
			item.OldLost = true
		}
		w.listItem(n, doubt.Item, item)
	}
}
