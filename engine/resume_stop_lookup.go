package engine

import (
	"encoding/json"

	"github.com/pxrun/pxrun/internal/plan/progress"
)

// When a run fails or is cancelled, it records whether each finished call (a task on one host, for one item) is still in
// effect, and the output (answer) of each read-only task: see resume_stop.go. A resume uses these records to distinguish the
// run's own changes from those that a person has made since.

// stateAtStop returns the state that the call work of task n had when the run stopped: progress.Intact if it was still in
// effect, progress.Altered if not, or stateUndetermined.
func (w *pastWork) stateAtStop(n *node, work progress.Work) string {
	if wasKilled := !w.engine.cfg.Past.Ended; wasKilled {
		return stateUndetermined
	}
	if check, recorded := w.Checks[work]; recorded || w.engine.cfg.Outputs == nil {
		return check.State
	}
	// Older versions of pxrun stored the states with the outputs instead of in the journal.
	state, _ := w.engine.cfg.Outputs.LoadOutputs(n.storedKey("state", work))
	return string(state)
}

// answerAtStop returns the answer that a read gave when the previous process stopped. It returns the zero value if the
// read failed then, or that process was killed.
func (w *pastWork) answerAtStop(pc pastCall) storedAnswer {
	if w.stateAtStop(pc.node, pc.work()) != progress.Intact {
		return storedAnswer{}
	}
	return w.loadAnswer(pc)
}

// loadAnswer returns the answer of a read's last check. Unlike answerAtStop, it does so even if a resume has been killed
// since. Answers are stored only on the controller, with the number of their check. If the journal counts more checks,
// another controller has made the last one, and the result is the zero value.
func (w *pastWork) loadAnswer(pc pastCall) (answer storedAnswer) {
	if w.engine.cfg.Outputs == nil {
		return answer
	}
	data, _ := w.engine.cfg.Outputs.LoadOutputs(pc.node.storedKey("answer", pc.work()))
	if json.Unmarshal(data, &answer) != nil || answer.CheckNumber != w.checkCount(pc.work()) {
		return storedAnswer{}
	}
	return answer
}

// checkCount returns how many checks of a call the journal has. w is nil in a new run.
func (w *pastWork) checkCount(work progress.Work) int {
	if w == nil {
		return 0
	}
	return w.CheckCount[work]
}
