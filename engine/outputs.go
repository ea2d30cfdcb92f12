package engine

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/zclconf/go-cty/cty"
)

// Outputs are the values that a task gives to later tasks. Most modules read them from the host when the task is done. A
// command's stdout cannot be read again, so its module hands it over with KeepOutputs while it runs.
//
// The outputs of general-purpose modules are stored on the controller for a resume, and shown in its questions, unless they may
// be secret because:
//
//  1. the task is declared sensitive;
//  2. a value is marked as secret, contains a known secret or looks like one; or
//  3. they were read from the host, and a later task may use them as a secret, for example as a password.
//
// For a read-only command, a digest then lets the resume recognize the same output again.

// commandOutput holds the outputs that a module has handed over during one attempt.
type commandOutput struct {
	value any
	// unchanged says that the latest change does not count. discounted lists all such changes of the attempt.
	unchanged  bool
	discounted []made
}

// KeepOutputs implements module.Output.
func (t *target) KeepOutputs(outputs any) {
	if t.output == nil { // Nobody collects outputs, as in most plans.
		return
	}
	t.output.value = outputs
	if t.n.task.Sensitive && t.OutputsUsed() {
		t.Secrets().AddMarked(t.n.encode(outputs)) // Mask these values wherever a later task prints them.
	}
}

// OutputsUsed implements module.Output.
func (t *target) OutputsUsed() bool { return t.n.outputsUsed() }

func (n *node) outputsUsed() bool {
	resultUnused, onlyStatusUsed := n.task.Unreferenced, n.task.OutputsUnused
	return !resultUnused && !onlyStatusUsed && len(n.task.Module.Outputs().Fields()) > 0
}

// readOutputs gives the outputs of a task that is done; cty.NilVal if it has none, because its command did not run.
func (t *target) readOutputs(ctx context.Context, args any) (cty.Value, error) {
	beforeResume := t.resumed.result.Outputs // cty.NilVal unless the run is resumed
	if comeFromCommand := footprintOf(args).IsCommand; comeFromCommand {
		if hasJustRun := t.output != nil && t.output.value != nil; hasJustRun {
			return t.n.encode(t.output.value), nil
		}
		if !t.b.scripted || t.resumed.hasActed() { // In Lua, a command that never ran gets zero values from the read below.
			return beforeResume, nil
		}
	}
	outputs, err := t.n.read(ctx, t, args)
	if err != nil {
		return cty.NilVal, err
	}
	value := t.n.encode(outputs)
	// Suppose that a run reads a setting as 1, sets it to 0, and fails before it restores the setting. The resume reads 0, but
	// must continue with 1. It recognizes the 0 as the run's own value by its digest.
	digestOfOwnValue := t.resumed.ownAnswerDigest
	if digestOfOwnValue != "" && digestOfOwnValue == t.b.answerDigest(t.n, value) {
		return beforeResume, nil
	}
	return value, nil
}

// usersOf returns the tasks whose expressions use the result of n.
func (b *book) usersOf(n *node) []*node {
	n.users.once.Do(func() {
		for _, later := range b.nodes[n.index+1:] {
			if later.refersToTaskAt(n.task.Path) {
				n.users.all = append(n.users.all, later)
			}
		}
	})
	return n.users.all
}

// refersToTaskAt reports whether the expressions of n use the result of the task with the given path.
func (n *node) refersToTaskAt(path string) bool {
	return slices.ContainsFunc(n.referencedResults(), func(r Ref) bool { return r.Path == path })
}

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
func (t *target) saveCommandOutput(ctx context.Context) {
	command := t.currentCall()
	if command != nil && t.output != nil && t.output.value != nil {
		key := taskHostItem{t.n.task.Path, command.host, command.item}
		t.run.saveOutputs(ctx, t.n, key, command.args, t.n.encode(t.output.value))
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
		data, _ = json.Marshal(storedOutputs{Arguments: valueDigest(args), Outputs: encodeOutputs(outputs)})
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
	// Point 3 is only about reads. A command that changes the host has its output in the run's log anyway.
	return !footprintOf(args).IsCommand && slices.ContainsFunc(b.usersOf(n), b.takesSecrets)
}

func (e *Engine) looksSecret(text string) bool {
	known := e.cfg.Secrets
	return secret.InText(text) || (known != nil && known.Redact(text) != text)
}

// takesSecrets reports whether task n may use another task's result as a secret. In a runbook that a Lua script calls (scripted),
// a use only in n's condition does not count: the result must be stored, so that a retry can evaluate the same condition.
func (b *book) takesSecrets(n *node) bool {
	if b.scripted && !n.task.Sensitive && !b.argumentsUseResults(n) {
		return false
	}
	if n.task.Sensitive || !n.usesGeneralModule() { // Many modules for Proxmox objects take a password or key.
		return true
	}
	configuresSystem := n.footprintOfModule().Writes == traits.System // for example, a user account with its password
	return configuresSystem && b.argumentsUseResults(n)
}

// argumentsUseResults reports whether the result of another task may reach the arguments or scripts of n, and not just its
// condition. In doubt, it is true.
func (b *book) argumentsUseResults(n *node) bool {
	n.resultArguments.once.Do(func() {
		hasScripts := len(n.task.Checks) > 0 || n.hasBeforeOrAfterScript()
		cannotBeTested := hasScripts || n.task.Args == nil
		n.resultArguments.used = cannotBeTested || !b.evaluatesFromInventory(n)
	})
	return n.resultArguments.used
}

// evaluatesFromInventory reports whether a task's items and arguments can be evaluated on every host without results or facts.
func (b *book) evaluatesFromInventory(n *node) bool {
	for _, name := range b.hosts {
		items, known := n.inventoryItems(b.host(name))
		if !known {
			return false
		}
		for _, item := range items {
			if _, unknown, problems := n.task.Args(Scope{Host: b.host(name), Item: item}); unknown != nil || problems.HasErrors() {
				return false
			}
		}
	}
	return true
}

// withoutSecretStderr drops an unused error output that looks secret, which would keep the other outputs from being stored.
func (e *Engine) withoutSecretStderr(n *node, outputs cty.Value) cty.Value {
	if others, stderr := splitStderr(outputs); !n.task.UsesStderr && e.looksSecret(stderr) {
		return others
	}
	return outputs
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
