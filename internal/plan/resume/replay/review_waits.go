package replay

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A resume replays the failed attempts of a wait() to restore the variables that they have set. It finds this history by the wait's
// text and order. After an edit, a wait may miss its history or get that of another wait, and the variables then get other values.
// A dry run shows that in three ways:
//  1. No wait uses a recorded history.
//  2. A wait makes other calls than its history has, or ends at another attempt.
//  3. A wait without a history sets outer variables from new calls, although finished changes follow it.
//
// The user is asked. To continue takes the new values for the remaining work. To start over also repeats the work after the wait.

// dryRunWait is one call of wait() in a dry run.
type dryRunWait struct {
	*Wait
	setsVariables bool
	callsAfter    int // the index of the first call after the wait
}

// TellDryRun adds a wait that has ended, in whichever way, to its dry run. It does nothing in a real run.
func (w *Wait) TellDryRun(setsVariables bool) {
	if w == nil || !w.call.scope.IsDryRun() {
		return
	}
	s := w.call.scope
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dryRun.waits = append(s.dryRun.waits, dryRunWait{w, setsVariables, len(s.dryRun.calls)})
}

// waitReview finds the waits whose variables an edit may alter.
type waitReview struct{ *reviewer }

// reviewWaits returns a decision for each such wait. dry is an execution of the edited script in which nothing is retried.
func (r waitReview) reviewWaits(dry *dryRun) (items []resume.Item) {
	if !r.cfg.Edited {
		return nil
	}
	for _, w := range dry.waits {
		later := r.recordsOf(dry.calls[w.callsAfter:], w.call.scope.name)
		leftHistory := w.hasHistory && (w.leftRecord || w.IsReplaying())
		isNew := !w.call.IsRecorded() && w.setsVariables && (w.leftRecord || r.madeNewCall(dry, w))
		if leftHistory || isNew && slices.ContainsFunc(later, r.isFinishedChange) {
			items = append(items, r.decide(w.place+": wait", r.recordsOf(dry.calls[w.callsBefore:], w.call.scope.name)))
		}
	}
	explained := len(items) > 0 // a wait that is edited leaves its history unused
	for _, history := range r.recordedCalls {
		if r.isUnusedHistory(dry, history) {
			r.decideRetry(history) // so that no later resume asks again
			if item := r.decide("a wait that was edited or removed", r.callsAfter(history)); !explained {
				items = append(items, item)
			}
		}
	}
	return items
}

// decide marks the work that starts over if the user chooses that.
func (r waitReview) decide(work string, following []*pastCall) resume.Item {
	decision := resume.Decide(resume.History{Finished: true, WaitEdited: true}, r.choice)
	for _, c := range following {
		if decision.Action == resume.StartOver && (r.isFinishedChange(c) || c.Kind == Read) {
			c.facts.FollowsChange = true
		}
	}
	return resume.Item{Decision: decision, Work: work}
}

// recordsOf returns the records of the calls that were replayed, without those of other items of parallel() than the scope's.
func (r waitReview) recordsOf(calls []*dryRunCall, scope string) (records []*pastCall) {
	own := r.past.itemAround(scope)
	for _, v := range calls {
		if item := r.past.itemAround(v.scope); v.replayed && r.wasMadeBefore(v.address) && (own == "" || item == "" || item == own) {
			records = append(records, r.past.calls[v.address])
		}
	}
	return records
}

func (r waitReview) madeNewCall(dry *dryRun, w dryRunWait) bool {
	return slices.ContainsFunc(dry.calls[w.callsBefore:w.callsAfter], func(v *dryRunCall) bool {
		return !r.wasMadeBefore(v.address) && r.past.isInside(v.scope, w.call.scope.name)
	})
}

// isUnusedHistory reports whether the script has passed the place of a wait's history without using it.
func (r waitReview) isUnusedHistory(dry *dryRun, c *pastCall) bool {
	if c.Kind != Read || c.invalidated || dry.reaches(c) || !strings.HasPrefix(r.log.valueOf(c.Entry), `{"attempts":`) {
		return false
	}
	// The review of steps decides about a step that cannot be replayed.
	isInLostStep := slices.ContainsFunc(dry.lostSteps, func(step string) bool { return r.past.isInside(c.Scope, step) })
	hasPassed := !dry.failed() || slices.ContainsFunc(r.callsAfter(c), dry.reaches)
	return hasPassed && !isInLostStep
}
