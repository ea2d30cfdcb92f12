package engine

import (
	"encoding/json"

	"github.com/pxrun/pxrun/internal/plan/progress"
)

// Suppose that a task has started a service, and that a resume finds the service stopped. Has a later task stopped it, or a
// person? To tell, a run that fails or is cancelled checks its finished work once more before it exits (see resume_stop.go).
// This file looks up the two things that such a check stores:
//
//   - The state says whether the work was still in effect. It is in the journal, which every controller can read.
//   - The answer is the output of a read-only task. It is in Config.Outputs, only on the controller that made the check.
//
// A progress.Work identifies one task on one host, for one item.

// stateAtStop returns progress.Intact if the work of task n was in effect when the run stopped, progress.Altered if it was
// not, and otherwise stateUndetermined.
func (w *pastWork) stateAtStop(n *node, work progress.Work) string {
	if wasKilled := !w.engine.cfg.Past.Ended; wasKilled {
		return stateUndetermined
	}
	if check, recorded := w.Checks[work]; recorded {
		return check.State
	}
	// Older versions of pxrun stored the states with the outputs instead of in the journal.
	return string(w.engine.loadRecord(n.stopRecordKey("state", work)))
}

// answerAtStop returns the answer that a read gave when the previous process stopped. It returns the zero value if the
// read failed then, or that process was killed.
func (w *pastWork) answerAtStop(pc pastCall) storedAnswer {
	if w.stateAtStop(pc.node, pc.work()) != progress.Intact {
		return storedAnswer{}
	}
	return w.lastCheckedAnswer(pc)
}

// lastCheckedAnswer returns the answer from the newest check, even if a resume has run and been killed since. It returns the zero
// value if this controller does not have that answer.
func (w *pastWork) lastCheckedAnswer(pc pastCall) storedAnswer {
	data := w.engine.loadRecord(pc.node.stopRecordKey("answer", pc.work()))
	var answer storedAnswer
	if json.Unmarshal(data, &answer) != nil {
		return storedAnswer{}
	}
	// If the answer is from check 1 but the journal has two checks, the run has stopped again on another controller.
	if isOutdated := answer.CheckNumber != w.checkCount(pc.work()); isOutdated {
		return storedAnswer{}
	}
	return answer
}

// checkCount returns how many checks of the work the journal has. w is nil in a new run.
func (w *pastWork) checkCount(work progress.Work) int {
	if w == nil {
		return 0
	}
	return w.CheckCount[work]
}
