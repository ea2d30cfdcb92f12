package engine

import (
	"encoding/json"
	"errors"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"
)

// A resume normally retries a failed task. But the run may have continued past the failure, and later tasks may have acted on it.
// In three cases the resume keeps the failure instead, and replays it: it reports the stored error without running the task.
//
//  1. The tasks that handle the failure (the repair) have begun and are not finished. A successful retry would skip the rest
//     of the repair, such as starting a service that the repair has stopped.
//  2. The run was killed after the failure. The resume continues as the run would have, and the run would not have retried.
//  3. A block has rescued the failure, or the task ignores it, under the rules of blocks_resume.go.
//
// The controller stores the error and the outputs for that purpose, unless they may contain a secret.

// keepsOldFailure reports whether a task has failed on a host, and one of the three cases applies.
func (w *pastWork) keepsOldFailure(n *node, host string) bool {
	key := n.keyOn(host)
	if w.Tasks[key].Ending != progress.Failed {
		return false
	}
	return w.hasUnfinishedRepair(n, host) || w.FailedBeforeKill(key) || w.shouldReplayInBlock(n, host)
}

// hasUnfinishedRepair reports whether the tasks that handle a failure have made a change, but have not all finished.
func (w *pastWork) hasUnfinishedRepair(failed *node, host string) bool {
	begun := false
	for _, repair := range w.book.usersOf(failed) { // in the order of the runbook
		handlesFailure := slices.Contains(repair.task.Handles, failed.task.Path) // as with `when = task.x.failed`
		if !handlesFailure || repair.isDeselected() || !repair.includes(host) {
			continue
		}
		_, recorded := w.hostAndProgressOf(repair, host)
		begun = begun || len(recorded.Made) > 0
		// A check or a keep_going task may fail every time. To wait for its success would prevent the retry for good.
		mustFinish := !repair.keepsGoing() && repair.spec.Purpose != module.Check
		if begun && mustFinish && !recorded.IsDone() {
			return true
		}
	}
	return false
}

// revertsForRetry reports whether change is part of the repair for a failed task that comes after n and will be retried.
// Take three tasks: n installs a version, a test of that version fails, and a repair rolls the version back. Before the resume
// retries the test, n must run again.
//
// In that example, change.Task is the index of the repair, change.Subject is its host, and Handles has the path of the test.
func (w *pastWork) revertsForRetry(n *node, change *certainty.Change) bool {
	return slices.ContainsFunc(w.book.nodes[change.Task].task.Handles, func(path string) bool {
		failed := w.book.byPath(path)
		hasFailed := w.Tasks[progress.Key{Step: path, Host: change.Subject}].Ending == progress.Failed
		return failed != nil && failed.index > n.index && hasFailed && !w.keepsOldFailure(failed, change.Subject)
	})
}

// failureToReplay returns the stored failure of a keep_going task if the resume must replay it, and otherwise nil.
// blocks_resume.go does the same for rescued and ignored failures.
func (w resumeDecider) failureToReplay(n *node, c *call) *replayedError {
	if !n.keepsGoing() {
		return nil
	}
	hasFailed := func(host string) bool {
		return (host == c.host || n.once()) && w.keepsOldFailure(n, host)
	}
	if !c.runs() || !slices.ContainsFunc(w.recordedHosts[n.task.Path], hasFailed) {
		return nil
	}
	return w.loadFailure(n, c.host, c.item)
}

// setReplayedFailure makes a plan show a failure that this resume replays. Once this resume has ended and finished the repair,
// cases 1 and 2 no longer apply, so the next resume retries the task.
func setReplayedFailure(hp *HostPlan, f *replayedError) {
	hp.Error = "the task failed earlier in this run, and the next resume will retry it: " + f.Text
	hp.replaysFailure = true
	hp.cause = f
	hp.result = &HostResult{Status: f.Status, Failed: true, Error: f.Text, Outputs: f.outputs()}
}

// replayedError is the stored failure of a task for one host and item.
type replayedError struct {
	Status  event.Status    `json:"status"`
	Text    string          `json:"error"`
	Outputs json.RawMessage `json:"outputs,omitempty"`
	// unhandled says that the failure was neither ignored nor rescued. It is not stored: the resume sets it from the journal.
	unhandled bool
}

func (f *replayedError) Error() string { return f.Text }

func (f *replayedError) outputs() cty.Value { return decodeOutputs(f.Outputs) }

func encodeOutputs(outputs cty.Value) []byte {
	data, _ := ctyjson.Marshal(outputs, cty.DynamicPseudoType) // it fails only for marked and unknown values
	return data
}

// decodeOutputs returns cty.NilVal if no outputs were stored.
func decodeOutputs(data []byte) cty.Value {
	outputs, err := ctyjson.Unmarshal(data, cty.DynamicPseudoType)
	if err != nil {
		return cty.NilVal
	}
	return outputs
}

func (n *node) failureKey(host, item string) string {
	return "failure" + n.outputsKey(n.storageKey(host, item))
}

// updateStoredFailure stores how an item has failed, or removes the failure of an earlier process.
func (r *run) updateStoredFailure(n *node, host string, item *Item, o *outcome) {
	store := r.e.cfg.Outputs
	if store == nil || !r.b.resumesByJournal() { // A Lua script has its own records of failures.
		return
	}
	// With keep_going, only commands, files and the like are replayed. A Proxmox module is simply planned again.
	mayReplay := n.isInBlockOrIgnored() || (n.keepsGoing() && n.usesGeneralModule())
	if !mayReplay {
		return
	}
	var data []byte // Saving nil removes a failure.
	if n.isReplayableFailure(o) {
		data = r.encodeFailure(n, o)
	}
	key := n.failureKey(host, journalKeyOf(item))
	if _, hadFailure := store.LoadOutputs(key); hadFailure || data != nil {
		_ = store.SaveOutputs(key, data) // without the record, a resume tries the task again
	}
}

// isReplayableFailure reports whether the task itself has failed, in a way that lets later tasks run. A cancellation does not.
func (n *node) isReplayableFailure(o *outcome) bool {
	failedInBlock := n.isInBlock() && isFailure(statusOf(o.err))
	laterTasksRun := n.continuesAfter(o.err) || failedInBlock
	connectionFailed := o.result.Status == event.Unreachable || errors.As(o.err, new(*transport.LostError))
	return laterTasksRun && !connectionFailed
}

// encodeFailure returns a failure as JSON, or nil if its error or outputs may contain a secret.
func (r *run) encodeFailure(n *node, o *outcome) []byte {
	f := replayedError{Status: o.result.Status, Text: o.err.Error()}
	if r.e.looksSecret(f.Text) {
		return nil
	}
	if outputs := r.e.withoutSecretStderr(n, o.result.Outputs); outputs != cty.NilVal && n.outputsUsed() {
		if r.e.mayBeSecret(r.b, n, nil, outputs) {
			return nil
		}
		f.Outputs = encodeOutputs(outputs)
	}
	data, _ := json.Marshal(f) //nolint:errchkjson // the outputs are valid JSON
	return data
}
