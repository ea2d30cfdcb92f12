package engine

import (
	"cmp"
	"encoding/json"
	"errors"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"
)

// A run can continue past a failure, through keep_going, an ignored error or a block's rescue. Later tasks may then use the
// error and the outputs of the failed task. This file stores both on the controller, so that a resume can replay the failure:
// report it again without running the task. A failure that may contain a secret is not stored.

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

// updateStoredFailure stores how an item has failed, or removes the failure of an earlier process.
func (r *run) updateStoredFailure(n *node, host string, item *Item, o *outcome) {
	store := r.e.cfg.Outputs
	mayReplay := n.isInBlockOrIgnored() || (n.keepsGoing() && n.usesGeneralModule())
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
	failedInBlock := len(n.handlingBlocks) > 0 && isFailure(statusOf(o.err))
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
