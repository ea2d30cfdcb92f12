package engine

import (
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
