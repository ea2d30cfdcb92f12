package engine

import (
	"cmp"
	"context"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/resume/identity"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
)

// A Lua script calls task("command", …) for three hosts, and the command fails on one. A resume retries that task() call, but must
// skip the other two hosts. This file records each successful command in the script's log (package replay), and looks it up for
// the retry. If the resume has decided to repeat a successful command, its record is already gone, so the lookup finds nothing.
//
// The commands of a called HCL runbook are recorded too, because the script may revert them, as with an undo.

// outputsNotNeeded is recorded in place of outputs that nothing uses.
const outputsNotNeeded = "unused"

// resumesByScriptLog reports whether the script's log decides how to resume a task. Built-in runbooks, hooks, Proxmox modules
// and modules written in Lua are simply planned again.
func (b *book) resumesByScriptLog(n *node) bool {
	return b.scriptCall != nil && n.isUserTask() && n.usesGeneralModule()
}

// nameInScriptLog returns the task's path in its HCL runbook, or else its module's name. Task.Path would not survive an
// edit, because its number, as in "command-2", depends on the order of the script's calls.
func (n *node) nameInScriptLog() string { return cmp.Or(n.task.Declared, n.spec.Name) }

// isInCalledRunbook is false if the script has called the task's module directly.
func (n *node) isInCalledRunbook() bool { return n.task.Declared != "" }

// recordScriptCommand records a successful change if it is a command of a script's call. A command with a guard, such as
// `creates`, needs no record, because the guard decides whether it runs again.
func (c *runningChange) recordScriptCommand(ctx context.Context) {
	call := c.writable.currentCall()
	isCommand := call != nil && c.Impact.Opaque && !isFromHook(c.Change)
	if !isCommand || !c.r.b.resumesByScriptLog(c.n) {
		return
	}
	footprint := footprintOf(call.args)
	if footprint.IsCommand && footprint.HasGuard() {
		return
	}
	command := c.r.b.describeCommand(c.n, call)
	command.Unchanged = c.writable.output != nil && c.writable.output.unchanged
	if err := c.r.b.scriptCall.RecordCommand(ctx, command, c.r.outputsForScriptLog(c.writable)); err != nil {
		text := "cannot record that the task succeeded, so a resume may repeat it: " + err.Error()
		c.r.e.tell(ctx, c.n.task.Path, call.host, event.Warning{Text: text})
	}
}

func (b *book) describeCommand(n *node, c *call) replay.Command {
	return replay.Command{
		Task: n.nameInScriptLog(), Host: c.host, Item: c.item,
		Arguments:   b.identities.Of(c.args, n.task.Sensitive),
		InRunbook:   n.isInCalledRunbook(),
		FromFile:    identity.HasSource(c.args),
		MayBeNeeded: !footprintOf(c.args).IsCommand, // A lua task's undo may revert its work, so the retry may need the task again.
	}
}

// outputsForScriptLog encodes the outputs of a command. It returns "" if they may be secret.
func (r *run) outputsForScriptLog(act *target) string {
	if act.n.isInCalledRunbook() || !act.n.outputsUsed() || act.output == nil || act.output.value == nil {
		return outputsNotNeeded
	}
	outputs := act.n.encode(act.output.value)
	if r.e.mayBeSecret(r.b, act.n, act.currentCall().args, outputs) {
		return ""
	}
	return string(encodeOutputs(outputs))
}

// resumeInScript decides how to resume a task within a script's task() call. A finished command that the script has called
// directly gets its recorded result instead of running again.
func (e *Engine) resumeInScript(ctx context.Context, b *book, n *node, c *call) resumption {
	if e.cfg.Past == nil || !b.resumesByScriptLog(n) || !c.runs() {
		return resumption{}
	}
	matches := func(old replay.Command, own bool) bool { return b.isSameCommand(n, c, old, own) }
	old, outputs := b.scriptCall.ClaimCommand(ctx, n.task.Path+" "+c.item, matches)
	if old == nil {
		return resumption{}
	}
	result := HostResult{Status: event.OK}
	if !old.Unchanged {
		result = HostResult{Status: event.Changed, Changed: true}
	}
	result.Outputs = decodeOutputs([]byte(outputs))
	// The task is still planned, because its after script may be pending.
	return resumption{result: result, ranUnchanged: old.Unchanged, isAlreadyMade: func(string) bool { return true }}
}

// isSameCommand reports whether old is the record of command c. own is true if old belongs to the task() call that is being retried.
// Otherwise old belongs to a task() call that the script no longer makes, as after an edit, and the arguments must be equal too.
func (b *book) isSameCommand(n *node, c *call, old replay.Command, own bool) bool {
	if old.Task != n.nameInScriptLog() || old.Item != c.item || (old.Host != c.host && !n.once()) {
		return false
	}
	return own || b.identities.Compare(old.Arguments, c.args) == identity.Same
}
