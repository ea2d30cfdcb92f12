package engine

import (
	"context"
	"encoding/json"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"
)

// A command's output exists only once, but later tasks still need it after a resume. This file stores the outputs of commands
// and the other general-purpose modules on the controller (Config.Outputs), by task, host and item. Outputs that
// may be secret are not stored. For a read-only command, a digest then lets the resume recognize the same output again.

// storedOutputs is the form in which the outputs of a task are kept for a resume.
type storedOutputs struct {
	// Arguments is a digest of the arguments that the task had.
	Arguments string          `json:"arguments"`
	Outputs   json.RawMessage `json:"outputs,omitempty"`
	// Answer is a keyed digest of the output of a read-only task, if that output may be secret. The other fields are then
	// empty.
	Answer string `json:"answer,omitempty"`
	// LegacyDigest is set if an older release has stored the outputs for a called runbook. Arguments is then empty.
	LegacyDigest string `json:"digest,omitempty"`
}

// saveCommandOutput stores what a command has printed. That must precede the journal's note that the command is done.
func (r *run) saveCommandOutput(ctx context.Context, act *target) {
	command := act.currentCall()
	if command != nil && act.output != nil && act.output.value != nil {
		key := taskHostItem{act.n.task.Path, command.host, command.item}
		r.saveOutputs(ctx, act.n, key, command.args, act.n.encode(act.output.value))
	}
}

// saveOutputs stores the outputs that later tasks use, so that a resume can give them the same. Nothing is stored that
// is a secret or may become one.
func (r *run) saveOutputs(ctx context.Context, n *node, key taskHostItem, args any, outputs cty.Value) {
	store := r.e.cfg.Outputs
	if store == nil || !n.usesGeneralModule() || !r.b.resumesByJournal() || !n.outputsUsed() {
		return
	}
	outputs = r.e.withoutSecretStderr(n, outputs)
	var data []byte // also empty data replaces what an earlier process has stored
	if !r.e.mayBeSecret(r.b, n, args, outputs) {
		value, _ := ctyjson.Marshal(outputs, cty.DynamicPseudoType) // it fails only for marked and unknown values
		data, _ = json.Marshal(storedOutputs{Arguments: valueDigest(args), Outputs: value})
	} else if isRead(footprintOf(args)) && outputs != cty.NilVal {
		data, _ = json.Marshal(storedOutputs{Answer: r.b.answerDigest(n, outputs)})
	}
	if err := store.SaveOutputs(n.outputsKey(key), data); err != nil {
		r.e.tell(ctx, key.step, key.host, event.Warning{Text: "the task's output cannot be saved, so a resumed run would repeat the task: " + err.Error()})
	}
}

// outputsKey names the stored outputs of a task for a host and item.
func (n *node) outputsKey(key taskHostItem) string {
	text, _ := json.Marshal([]string{key.step, n.hostKey(key.host), key.item}) //nolint:errchkjson // only strings
	return string(text)
}

// loadStored gives what saveOutputs has stored; the zero value if that is nothing, or cannot be read.
func (e *Engine) loadStored(n *node, key taskHostItem) (stored storedOutputs) {
	if e.cfg.Outputs == nil {
		return stored
	}
	data, found := e.cfg.Outputs.LoadOutputs(n.outputsKey(key))
	if !found && n.retriedCall != nil {
		data, _ = e.cfg.Outputs.LoadOutputs(n.retriedCall.LegacyKey(n.task.Declared, n.hostKey(key.host), key.item))
	}
	if json.Unmarshal(data, &stored) != nil {
		return storedOutputs{}
	}
	return stored
}

// loadOutputs gives the stored outputs of a task; cty.NilVal if it has none. The task then runs again, and says why.
func (e *Engine) loadOutputs(n *node, key taskHostItem) cty.Value {
	if !n.outputsUsed() {
		return cty.NilVal
	}
	return decodeOutputs(e.loadStored(n, key).Outputs)
}

func (e *Engine) loadRecord(key string) (data []byte) {
	if e.cfg.Outputs != nil {
		data, _ = e.cfg.Outputs.LoadOutputs(key)
	}
	return data
}
