package engine

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"
)

// A run continues after a keep_going task fails, and later tasks may handle (repair) that failure. If the run is then
// killed, or ends during the repair, the resume replays the failure: it reports the stored error without running the
// task. In all other cases, the resume retries the task.
//
// The run stores each failure on the controller with saveFailure, and the resume gets it from failureToReplay.

// replayedError is the stored failure of a task for one host and item.
type replayedError struct {
	Status  event.Status    `json:"status"`
	Text    string          `json:"error"`
	Outputs json.RawMessage `json:"outputs,omitempty"`
	// unhandled says that the failure was of a kind that is neither ignored nor rescued.
	unhandled bool
}

func (f *replayedError) Error() string { return f.Text }

func (f *replayedError) outputs() cty.Value { return decodeOutputs(f.Outputs) }

// decodeOutputs returns cty.NilVal if no outputs were stored.
func decodeOutputs(data []byte) cty.Value {
	outputs, err := ctyjson.Unmarshal(data, cty.DynamicPseudoType)
	if err != nil {
		return cty.NilVal
	}
	return outputs
}

func (n *node) failureKey(host, item string) string {
	return "failure" + n.outputsKey(approvedKey{n.task.Path, host, item})
}

// saveFailure stores how an item has failed, or removes the failure of an earlier process.
func (r *run) saveFailure(n *node, host string, item *Item, o *outcome) {
	store := r.e.cfg.Outputs
	mayReplay := n.isInBlockOrIgnored() || (n.keepsGoing() && n.isGeneral())
	if store == nil || !mayReplay || r.b.scripted {
		return
	}
	key := n.failureKey(host, cmp.Or(item, &Item{}).Key)
	data := r.encodeFailure(n, o)
	if _, had := store.LoadOutputs(key); had || data != nil {
		_ = store.SaveOutputs(key, data) // without the record, a resume tries the task again
	}
}

// encodeFailure gives nil if a resume must not replay the outcome.
func (r *run) encodeFailure(n *node, o *outcome) []byte {
	status := o.result.Status
	failedInBlock := len(n.place) > 0 && isFailure(statusOf(o.err))
	if !n.goesOnAfter(o.err) && !failedInBlock { // No later task handles this outcome.
		return nil
	}
	if status == event.Unreachable || errors.As(o.err, new(*transport.LostError)) { // The connection has failed, not the task.
		return nil
	}
	f := replayedError{Status: status, Text: o.err.Error()}
	if r.e.looksSecret(f.Text) {
		return nil
	}
	if outputs := r.e.withoutSecretStderr(n, o.result.Outputs); outputs != cty.NilVal && n.outputsUsed() {
		if r.e.mayBeSecret(r.b, n, nil, outputs) {
			return nil
		}
		f.Outputs, _ = ctyjson.Marshal(outputs, cty.DynamicPseudoType) // it fails only for marked and unknown values
	}
	data, _ := json.Marshal(f) //nolint:errchkjson // the outputs are valid JSON
	return data
}

// shouldReplayFailure reports whether a task has failed on a host, and the run was then killed or ended during the
// tasks that handle the failure. A successful retry would skip the rest of those tasks, for example starting a service
// that they have stopped.
func (w *pastWork) shouldReplayFailure(n *node, host string) bool {
	key := progress.Key{Step: n.task.Path, Host: host}
	if w.Tasks[key].Ending != progress.Failed {
		return false
	}
	return w.hasUnfinishedRepair(n, host) || w.FailedBeforeKill(key) || w.shouldReplayInBlock(n, host)
}

// hasUnfinishedRepair reports whether the tasks that handle a failure have made a change, but have not all finished.
func (w *pastWork) hasUnfinishedRepair(failed *node, host string) bool {
	begun := false
	for _, repair := range w.b.usersOf(failed) {
		isSelected := repair.left == "" // by --tags, for example
		if !slices.Contains(repair.task.Handles, failed.task.Path) || !isSelected || !repair.includes(host) {
			continue
		}
		_, recorded := w.taskOn(repair, host)
		begun = begun || len(recorded.Made) > 0
		mustFinish := !repair.keepsGoing() && repair.spec.Purpose != module.Check
		if begun && mustFinish && !recorded.IsDone() {
			return true
		}
	}
	return false
}

// revertsForRetry reports whether a change belongs to the repair of a failure that this resume retries, and the failed
// task stands after n. That task needs the state which n had left, such as the new version that a repair has rolled back.
func (w *pastWork) revertsForRetry(n *node, change *certainty.Change) bool {
	return slices.ContainsFunc(w.b.nodes[change.Task].task.Handles, func(path string) bool {
		failed := w.b.byPath(path)
		hasFailed := w.Tasks[progress.Key{Step: path, Host: change.Subject}].Ending == progress.Failed
		return failed != nil && failed.index > n.index && hasFailed && !w.shouldReplayFailure(failed, change.Subject)
	})
}

// failureToReplay returns the stored failure of a call if the resume must replay it, and otherwise nil.
func (w *pastWork) failureToReplay(n *node, c *call) *replayedError {
	if !n.keepsGoing() || w.e.cfg.Outputs == nil {
		return nil
	}
	hasFailed := func(host string) bool {
		return (host == c.host || n.once()) && w.shouldReplayFailure(n, host)
	}
	if !c.runs() || !slices.ContainsFunc(w.hostsOf[n.task.Path], hasFailed) {
		return nil
	}
	return w.loadFailure(n, c.host, c.item)
}

// setPastFailure makes a plan show a failure that the run will replay.
func setPastFailure(hp *HostPlan, f *replayedError) {
	hp.Error = "the task failed earlier in this run, and the next resume will retry it: " + f.Text
	hp.replaysFailure = true
	hp.cause = f
	hp.result = &HostResult{Status: f.Status, Failed: true, Error: f.Text, Outputs: f.outputs()}
}
