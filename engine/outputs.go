package engine

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"
)

// Outputs are the values that a task gives to later tasks, such as a command's stdout. Most can be read from the host again,
// but a command's output exists only once. This file gets a task's outputs (readOutputs), and stores them on the controller
// for a resume (saveOutputs, loadOutputs). It never stores a value that may be secret (mayBeSecret).

// commandOutput holds the outputs that a module has handed over during one attempt.
type commandOutput struct {
	value any
	// unchanged says that the command does not count as a change.
	unchanged bool
}

// KeepOutputs implements traits.OutputKeeper.
func (t *target) KeepOutputs(outputs any) {
	if t.output == nil {
		return
	}
	t.output.value = outputs
	if t.n.task.Sensitive && t.OutputsUsed() {
		t.Secrets().AddMarked(t.n.encode(outputs))
	}
}

// OutputsUsed implements traits.OutputKeeper.
func (t *target) OutputsUsed() bool { return t.n.outputsUsed() }

func (n *node) outputsUsed() bool {
	return !n.task.Unreferenced && !n.task.OutputsUnused && len(n.task.Module.Outputs().Fields()) > 0
}

// readOutputs gives the outputs of a task that is done; cty.NilVal if it has none, because its command did not run.
func (t *target) readOutputs(ctx context.Context, args any) (cty.Value, error) {
	if footprintOf(args).OutputsOfChange { // The outputs come from the task's command, and cannot be read again.
		switch {
		case t.output != nil && t.output.value != nil:
			return t.n.encode(t.output.value), nil
		case !t.b.scripted: // a script gets zero values instead, and can test changed
			return t.resumed.result.Outputs, nil
		}
	}
	outputs, err := t.n.read(ctx, t, args)
	if err != nil {
		return cty.NilVal, err
	}
	value := t.n.encode(outputs)
	if own := t.resumed.ownAnswer; own != "" && own == t.b.answerDigest(t.n, value) {
		return t.resumed.result.Outputs, nil
	}
	return value, nil
}

// saveCommandOutput stores what a command has printed. That must precede the journal's note that the command is done.
func (r *run) saveCommandOutput(ctx context.Context, act *target) {
	if act.asked != nil && act.output != nil && act.output.value != nil {
		key := approvedKey{act.n.task.Path, act.asked.host, act.asked.item}
		r.saveOutputs(ctx, act.n, key, act.asked.args, act.n.encode(act.output.value))
	}
}

// storedOutputs is the form in which the outputs of a task are kept for a resume.
type storedOutputs struct {
	// Arguments is a digest of the arguments that the task had.
	Arguments string          `json:"arguments"`
	Outputs   json.RawMessage `json:"outputs,omitempty"`
	// Answer is a keyed digest of the output of a read-only task, if that output may be secret. The other fields are then
	// empty.
	Answer string `json:"answer,omitempty"`
}

// saveOutputs stores the outputs that later tasks use, so that a resume can give them the same. Nothing is stored that
// is a secret or may become one.
func (r *run) saveOutputs(ctx context.Context, n *node, key approvedKey, args any, outputs cty.Value) {
	store := r.e.cfg.Outputs
	if store == nil || !n.isGeneral() || r.b.scripted || !n.outputsUsed() {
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

// splitStderr separates the error output of a command from its other outputs.
func splitStderr(outputs cty.Value) (others cty.Value, stderr string) {
	parts := attributes(outputs)
	v, found := parts["stderr"]
	if !found || v.IsMarked() || v.Type() != cty.String || v.IsNull() || !v.IsKnown() {
		return outputs, ""
	}
	delete(parts, "stderr")
	return cty.ObjectVal(parts), v.AsString()
}

// withoutSecretStderr drops an unused error output that looks secret, which would keep the other outputs from being stored.
func (e *Engine) withoutSecretStderr(n *node, outputs cty.Value) cty.Value {
	if others, stderr := splitStderr(outputs); !n.task.UsesStderr && e.looksSecret(stderr) {
		return others
	}
	return outputs
}

// mayBeSecret reports whether outputs must be kept out of stored files and messages.
func (e *Engine) mayBeSecret(b *book, n *node, args any, outputs cty.Value) bool {
	if n.task.Sensitive {
		return true
	}
	for _, v := range attributes(outputs) {
		if v.IsMarked() {
			return true
		}
		if v.Type() == cty.String && !v.IsNull() && e.looksSecret(v.AsString()) {
			return true
		}
	}
	// The output of a change is in the host's log anyway. The output of a read counts as secret if a later task may use it
	// as one.
	return !footprintOf(args).OutputsOfChange && slices.ContainsFunc(b.usersOf(n), b.takesSecrets)
}

func (e *Engine) looksSecret(text string) bool {
	known := e.cfg.Secrets
	return secret.InText(text) || (known != nil && known.Redact(text) != text)
}

// takesSecrets reports whether a result may become a secret by being an argument of the task.
func (b *book) takesSecrets(n *node) bool {
	if n.task.Sensitive || !n.isGeneral() {
		return true
	}
	return n.footprint(nil).Writes == traits.System && b.argumentsUseResults(n)
}

// argumentsUseResults is false if at most the condition of a task uses results.
func (b *book) argumentsUseResults(n *node) bool {
	onHost := func(name string) bool {
		items, known := n.inventoryItems(b.host(name))
		return !known || slices.ContainsFunc(items, func(item *Item) bool {
			_, unknown, problems := n.task.Args(Scope{Host: b.host(name), Item: item})
			return unknown != nil || problems.HasErrors()
		})
	}
	n.resultArguments.once.Do(func() {
		hasScripts := len(n.task.Checks) > 0 || n.task.Before != nil || n.task.After != nil
		n.resultArguments.used = hasScripts || n.task.Args == nil || slices.ContainsFunc(b.hosts, onHost)
	})
	return n.resultArguments.used
}

// usersOf are the tasks whose expressions use the result of n.
func (b *book) usersOf(n *node) []*node {
	n.users.once.Do(func() {
		for _, later := range b.nodes[n.index+1:] {
			if slices.ContainsFunc(later.task.refers(nil), func(r Ref) bool { return r.Path == n.task.Path }) {
				n.users.all = append(n.users.all, later)
			}
		}
	})
	return n.users.all
}

// outputsKey names the stored outputs of a task for a host and item.
func (n *node) outputsKey(key approvedKey) string {
	text, _ := json.Marshal([]string{key.step, n.hostKey(key.host), key.item}) //nolint:errchkjson // only strings
	return string(text)
}

// loadStored gives what saveOutputs has stored; the zero value if that is nothing, or cannot be read.
func (e *Engine) loadStored(n *node, key approvedKey) (stored storedOutputs) {
	if e.cfg.Outputs == nil {
		return stored
	}
	data, _ := e.cfg.Outputs.LoadOutputs(n.outputsKey(key))
	if json.Unmarshal(data, &stored) != nil {
		return storedOutputs{}
	}
	return stored
}

// loadOutputs gives the stored outputs of a task; cty.NilVal if it has none. The task then runs again, and says why.
func (e *Engine) loadOutputs(n *node, key approvedKey) cty.Value {
	if !n.outputsUsed() {
		return cty.NilVal
	}
	return decodeOutputs(e.loadStored(n, key).Outputs)
}
