package engine

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/zclconf/go-cty/cty"
)

// A task's outputs, such as its stdout, are stored for a resume and shown in its questions, unless they may be secret because:
//
//  1. the task is declared sensitive;
//  2. a value is marked as secret, contains a known secret or looks like one; or
//  3. they were read from the host, and a later task may use them as a secret, for example as a password.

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
