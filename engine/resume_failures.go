package engine

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"
)

// A run goes on past the failure of a task with keep_going, and later tasks build on that failure. If the run is then
// killed, its resume replays the failure. Only the resume of a run that has ended tries the task again.

// replayedError is such a failure for one host and item, as it is stored and replayed.
type replayedError struct {
	Status  event.Status    `json:"status"`
	Text    string          `json:"error"`
	Outputs json.RawMessage `json:"outputs,omitempty"`
}

func (f *replayedError) Error() string { return f.Text }

func (f *replayedError) outputs() cty.Value {
	outputs, err := ctyjson.Unmarshal(f.Outputs, cty.DynamicPseudoType)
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
	if store == nil || !n.keepsGoing() || !n.isGeneral() || r.b.scripted {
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
	status := statusOf(o.err)
	if !n.goesOnAfter(o.err) || status == event.Unreachable || errors.As(o.err, new(*transport.LostError)) {
		return nil
	}
	f := replayedError{Status: status, Text: o.err.Error()}
	if r.looksSecret(f.Text) {
		return nil
	}
	if outputs := o.result.Outputs; outputs != cty.NilVal && n.outputsUsed() {
		if r.mayBeSecret(n, nil, outputs) {
			return nil
		}
		f.Outputs, _ = ctyjson.Marshal(outputs, cty.DynamicPseudoType) // it fails only for marked and unknown values
	}
	data, _ := json.Marshal(f) //nolint:errchkjson // the outputs are valid JSON
	return data
}

// failureToReplay is the failure that a call had before the run was killed, or nil.
func (w *pastWork) failureToReplay(n *node, c *call) *replayedError {
	if !n.keepsGoing() || w.e.cfg.Edited || w.e.cfg.Outputs == nil {
		return nil
	}
	hasFailed := func(host string) bool {
		return (host == c.host || n.once()) && w.FailedBeforeKill(progress.Key{Step: n.task.Path, Host: host})
	}
	if !c.known() || c.skip != "" || !slices.ContainsFunc(w.hostsOf[n.task.Path], hasFailed) {
		return nil
	}
	data, _ := w.e.cfg.Outputs.LoadOutputs(n.failureKey(c.host, c.item))
	var f replayedError
	if json.Unmarshal(data, &f) != nil || !isFailure(f.Status) {
		return nil
	}
	return &f
}

// setPastFailure makes a plan show a failure that the run will replay.
func setPastFailure(hp *HostPlan, f *replayedError) {
	hp.Error = "it failed before the run was killed, and another resume tries it again: " + f.Text
	hp.replaysFailure = true
	hp.result = &HostResult{Status: f.Status, Failed: true, Error: f.Text, Outputs: f.outputs()}
}
