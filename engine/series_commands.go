package engine

import (
	"cmp"
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/replay"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"
)

// A Lua script calls task("command", …) for three hosts, and the command fails on one. A resume retries that call, but must
// skip the other two hosts. This file records each successful command in the script's log, and looks it up for the retry.
// Package replay has by then dropped the commands that must start over.
//
// b.scriptCall is the script's call of task(). The type call is smaller: one task (node), evaluated for one host and item.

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

// recordScriptCommand records a successful change if it is a command of a script's call.
func (r *run) recordScriptCommand(ctx context.Context, act *target, change module.Change) {
	n, c := act.n, act.currentCall()
	isCommand := c != nil && change.Impact.Opaque && !isFromHook(change)
	if !isCommand || !r.b.resumesByScriptLog(n) {
		return
	}
	isInRunbook := n.task.Declared != ""
	isChecked := n.outputsUsed() && slices.ContainsFunc(r.b.nodes, func(other *node) bool {
		return other.isAssertion() && r.b.refersToResult(other, n)
	})
	mayHaveUndos := !footprintOf(c.args).IsCommand // a lua task
	// A retry reads again, so that the remaining tasks may get another answer than this command had.
	usesRead := slices.ContainsFunc(r.b.nodes, func(source *node) bool {
		return source.outputsUsed() && !r.records[source.index].acted.Load() && r.b.refersToResult(n, source)
	})
	command := replay.Command{
		Task: n.nameInScriptLog(), Host: c.host, Item: c.item,
		Arguments:   r.b.identities.Of(c.args, n.task.Sensitive),
		Unchanged:   act.output != nil && act.output.unchanged,
		FromFile:    isInRunbook || identity.HasSource(c.args),
		MayBeNeeded: len(n.enclosingBlocks) > 0 || isChecked || mayHaveUndos || usesRead,
	}
	if err := r.b.scriptCall.RecordCommand(ctx, command, r.outputsForScriptLog(act), isInRunbook); err != nil {
		r.e.tell(ctx, n.task.Path, c.host, event.Warning{Text: "cannot record that the task succeeded, so a resume may repeat it: " + err.Error()})
	}
}

// recordFollowedChange records a change that has follow-up tasks, such as a new config file before a restart. The retry finds
// the file correct, and would otherwise omit the restart.
func (r *run) recordFollowedChange(ctx context.Context, act *target, change module.Change) {
	n, c := act.n, act.currentCall()
	isCommand := change.Impact.Opaque && n.usesGeneralModule() // its own record says that it has changed the host
	if c == nil || isCommand || isFromHook(change) || r.b.scriptCall == nil || !n.isUserTask() {
		return
	}
	followers := lists.Filter(r.b.nodes, func(other *node) bool { return slices.Contains(other.task.Follows, n.task.Declared) })
	// Nothing records that a follow-up such as a reboot has finished, so each resume would repeat it.
	isUnrecorded := func(follower *node) bool {
		return !r.b.resumesByScriptLog(follower) && (follower.spec.Purpose == module.Procedure || follower.usesSiteModule())
	}
	if len(followers) == 0 || slices.ContainsFunc(followers, isUnrecorded) {
		return
	}
	if err := r.b.scriptCall.RecordChangedTask(ctx, n.keyInScriptLog(c)); err != nil {
		r.e.tell(ctx, n.task.Path, c.host, event.Warning{Text: "cannot record the change, so a resume may omit its follow-up tasks: " + err.Error()})
	}
}

func (n *node) keyInScriptLog(c *call) replay.Command {
	return replay.Command{Task: n.nameInScriptLog(), Host: n.hostKey(c.host), Item: c.item}
}

// outputsForScriptLog encodes the outputs of a command. It returns "" if they may be secret.
func (r *run) outputsForScriptLog(act *target) string {
	if !act.n.outputsUsed() || act.output == nil || act.output.value == nil {
		return outputsNotNeeded
	}
	outputs := act.n.encode(act.output.value)
	if r.e.mayBeSecret(r.b, act.n, act.currentCall().args, outputs) {
		return ""
	}
	data, _ := ctyjson.Marshal(outputs, cty.DynamicPseudoType) // it fails only for marked and unknown values
	return string(data)
}

// resumeInScript decides how to resume a task within a script's task() call. A finished command gets its recorded result
// instead of running again. Any other task is planned again, unless it has a supersedingCommand.
func (e *Engine) resumeInScript(ctx context.Context, b *book, n *node, c *call, fresh *freshChanges) resumption {
	if e.cfg.Past == nil || b.scriptCall == nil || !n.isUserTask() || !c.runs() {
		return resumption{}
	}
	result := HostResult{Status: event.OK}
	if b.scriptCall.HasChangedTask(n.keyInScriptLog(c)) {
		result = HostResult{Status: event.Changed, Changed: true}
	}
	if !n.usesGeneralModule() || b.followsRepeatedTask(n, c.host, fresh) {
		return resumption{result: result}
	}
	if footprintOf(c.args).Writes != traits.Anything {
		if later := b.supersedingCommand(n, c); later != nil {
			return resumption{skipped: true, result: result, assumedCause: &certainty.Change{Task: later.index}}
		}
		return resumption{result: result}
	}
	matches := func(old replay.Command, own bool) bool { return b.isSameCommand(n, c, old, own) }
	old, outputs := b.scriptCall.ClaimCommand(ctx, n.task.Path+" "+c.item, matches)
	if old == nil {
		return resumption{result: result}
	}
	if !old.Unchanged {
		result = HostResult{Status: event.Changed, Changed: true}
	}
	result.Outputs = decodeOutputs([]byte(outputs))
	// The task is still planned, because its after script may be pending.
	return resumption{result: result, ranUnchanged: old.Unchanged, isAlreadyMade: func(string) bool { return true }}
}

// isSameCommand compares a call with a recorded command. own says that the same call of the script has recorded the command.
func (b *book) isSameCommand(n *node, c *call, old replay.Command, own bool) bool {
	if old.Host != c.host && !n.once() {
		return false
	}
	isSameTask := old.Task == n.nameInScriptLog()
	arguments := b.identities.Compare(old.Arguments, c.args)
	if own && isSameTask && old.Item == c.item {
		return c.item == "" || arguments != identity.Different // another item may have moved to this place in the list
	}
	wasRenamed := !slices.ContainsFunc(b.nodes, func(other *node) bool { return other.nameInScriptLog() == old.Task })
	return arguments == identity.Same && (isSameTask || wasRenamed)
}

// supersedingCommand returns a later, finished command because of which the resume must skip task n, or nil. If n stops a
// service and the command starts it, a repeat of n alone would leave the service down.
func (b *book) supersedingCommand(n *node, c *call) *node {
	if footprintOf(c.args).Writes == traits.Nothing || n.outputsUsed() {
		return nil
	}
	if mayHaveFailed := n.isInBlock() || n.task.OnFailure != Stop || n.keepsGoing(); mayHaveFailed {
		return nil
	}
	return lists.First(b.nodes, func(later *node) bool {
		return later.comesAfter(n) && b.scriptCall.HasCommand(later.nameInScriptLog(), c.host)
	})
}
