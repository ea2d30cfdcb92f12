package engine

import (
	"encoding/json"

	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// When a run fails or is cancelled, it records whether each finished call (a task on one host, for one item) is still in
// effect, and the output (answer) of each read-only task: see resume_stop.go. A resume uses these records to distinguish the
// run's own changes from those that a person has made since.

// stateAtStop returns the state that a call had when the run stopped, or "" if the run was killed. Older versions of
// pxrun stored the states with the outputs instead of in the journal.
func (w *pastWork) stateAtStop(n *node, work progress.Work) string {
	if !w.e.cfg.Past.Ended {
		return ""
	}
	if check, recorded := w.Checks[work]; recorded || w.e.cfg.Outputs == nil {
		return check.State
	}
	state, _ := w.e.cfg.Outputs.LoadOutputs(n.storedKey("state", work))
	return string(state)
}

// answerAtStop returns the zero value if no answer was stored at the last stop.
func (w *pastWork) answerAtStop(pc pastCall) storedAnswer {
	if w.stateAtStop(pc.node, pc.work()) != progress.Intact {
		return storedAnswer{}
	}
	return w.loadAnswer(pc)
}

// loadAnswer returns the answer of a read's last check, even if a resume has been killed since.
func (w *pastWork) loadAnswer(pc pastCall) (answer storedAnswer) {
	if w.e.cfg.Outputs == nil {
		return answer
	}
	data, _ := w.e.cfg.Outputs.LoadOutputs(pc.node.storedKey("answer", pc.work()))
	if json.Unmarshal(data, &answer) != nil || answer.Stop != w.checkCount(pc.work()) {
		return storedAnswer{}
	}
	return answer
}

func (w *pastWork) checkCount(work progress.Work) int {
	if w == nil {
		return 0
	}
	return w.CheckCount[work]
}

// restoresState reports whether a resume may bring a completed task to its declared state again, without reverting the run's
// own later work. findLater searches the run's later changes that may have affected the state.
func (w *pastWork) restoresState(n *node, c *call, findLater func(func(*certainty.Change) bool) *certainty.Change) bool {
	if !w.e.cfg.Past.Ended { // A killed run has recorded no states.
		return false
	}
	state := w.stateAtStop(n, progress.Work{Step: n.task.Path, Host: c.host, Item: c.item})
	mayBeCause := func(change *certainty.Change) bool {
		return (state == progress.Altered || change.IsDirect()) && !w.isSureToRepeat(change)
	}
	return state == progress.Intact || findLater(mayBeCause) == nil
}

// isSureToRepeat reports whether a change is that of a command without a guard that has not succeeded for any item.
// Its next attempt needs the state that the first one had.
func (w *pastWork) isSureToRepeat(change *certainty.Change) bool {
	n := w.b.nodes[change.Task]
	if _, t := w.taskOn(n, change.Subject); t.IsDone() || len(t.Made) > 0 || !n.isGeneral() {
		return false
	}
	args, _ := n.argumentsOf(Scope{Host: w.b.host(change.Subject)})
	return args != nil && footprintOf(args).Reads == traits.Nothing
}
