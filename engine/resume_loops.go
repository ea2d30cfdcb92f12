package engine

import (
	"maps"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/identity"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/zclconf/go-cty/cty"
)

// The journal knows the items of a list by their indexes. If [a, b] has become [b], by an edit or because a repeated read prints
// another list, "item 0 is finished" would wrongly apply to b.
//
// A command's old index is found by its arguments, so that it does not run twice. If the loop calls a runbook, such as "back up,
// then remove", the resume is refused: skipping the backup of item 0 would remove b without one.

// refuseIfLoopItemMoved refuses to treat a task as finished if it has run for another item. pc is the task as the resume has
// evaluated it, with its recorded progress. decision is what the resume would otherwise do with the task.
func (w resumeDecider) refuseIfLoopItemMoved(pc pastCall, decision resume.Decision) error {
	n := pc.node
	isCalledInLoop := n.task.LoopItem != nil
	staysFinished := w.engine.cfg.OnDoubt == resume.ChoiceContinue && decision.Action != resume.StartOver
	if !isCalledInLoop || !staysFinished || !pc.hasMadeChange() {
		return nil
	}
	if w.hasFinishedHost(n, pc.call.host) {
		return nil // The task's rolling block is done with this host, so the tasks after it are skipped too.
	}
	if !w.hasOtherLoopItem(pc) {
		return nil
	}
	return n.refuseResume(pc.call.host,
		"the task has run for another item than the one that now has its position in the loop",
		"the same items in the same order",
		"resume with --on-doubt=start-over, or start a new run",
	)
}

// hasOtherLoopItem evaluates the loop's item with the run's original results and with the present ones. It reports whether
// the two are known to differ.
func (w resumeDecider) hasOtherLoopItem(pc pastCall) bool {
	original := pc.scope
	original.Results = w.originalResults()
	before, now := pc.node.task.LoopItem(original), pc.node.task.LoopItem(pc.scope)
	if !now.IsWhollyKnown() || now.IsNull() || now.RawEquals(before) {
		return false
	}
	if !before.IsWhollyKnown() { // The original item is lost, so only different arguments prove a shift.
		return pc.call.known() && w.compareArguments(pc) == identity.Different
	}
	return true
}

// loopListMayHaveShifted reports whether the task loops over a list that comes from a read-only command, and the resume uses a new
// output of that command.
func (w *pastWork) loopListMayHaveShifted(pc pastCall) bool {
	return pc.node.task.Items != nil && pc.call.runs() && w.loopsOverNewOutput(pc) && w.loopsOverList(pc)
}

// isNewListItem reports whether an item that has never succeeded has replaced another.
func (w *pastWork) isNewListItem(pc pastCall) bool {
	if pc.call.each == nil || !w.loopsOverList(pc) {
		return false
	}
	value := Item{Value: pc.call.each.Value}
	match := w.book.identities.Compare(pc.recorded.Identities[pc.call.item+progress.ValueSuffix], value)
	return match == identity.Different && pc.recorded.ItemsByIdentity[w.book.identities.Of(value, true)] == nil
}

func (w *pastWork) loopsOverList(pc pastCall) bool {
	items, _, _ := w.engine.itemsOf(w.book, pc.node, pc.call.host, pc.scope.Results)
	for i, item := range items {
		if item.Key != strconv.Itoa(i) { // It is a map, whose keys do not shift.
			return false
		}
	}
	return true
}

// loopsOverNewOutput evaluates for_each without the results that have a new output. If it becomes unknown, it depends on them.
func (w *pastWork) loopsOverNewOutput(pc pastCall) bool {
	unchanged := maps.Clone(pc.scope.Results)
	for _, choice := range w.choices.listChoices() { // The journal records the use of each new output as a choice.
		if read := w.book.byPath(choice.Step); read != nil && choiceRepeatsRead(choice) {
			delete(unchanged, read.task.Name)
		}
	}
	if len(unchanged) == len(pc.scope.Results) {
		return false
	}
	_, unknown, _ := w.engine.itemsOf(w.book, pc.node, pc.call.host, unchanged)
	return unknown != nil
}

// resultOfMovedItem finds the result of a command that has run under another key, before its for_each was edited.
func (w resumeDecider) resultOfMovedItem(pc pastCall) (_ HostResult, found bool) {
	if pc.node.task.Items == nil || !pc.call.runs() || !pc.node.isImperative(pc.call.args) {
		return HostResult{}, false
	}
	oldKey, moved := w.oldKeyOfCommand(pc)
	if !moved {
		return HostResult{}, false
	}
	result := w.itemResult(pc.node, pc.host, &call{item: oldKey, args: pc.call.args}, pc.recorded)
	if !pc.node.outputsUsed() {
		return result, true
	}
	// Another item may have replaced the outputs that are stored under the old key.
	hasOwnOutputs := result.Outputs != cty.NilVal && w.storedArgumentsAre(pc, oldKey)
	return result, hasOwnOutputs
}

// oldKeyOfCommand finds the key under which the same command has run, by the digest of its arguments. Several items may
// have that command. If it ran as items 1 and 2 and is now items 0 and 1, then 1 has kept its key, and 0 is paired with 2.
func (w resumeDecider) oldKeyOfCommand(pc pastCall) (oldKey string, moved bool) {
	digest := w.argumentsDigest(pc)
	oldKeys := slices.Clone(pc.recorded.ItemsByIdentity[digest])
	if len(oldKeys) == 0 || !w.isStillValid(pc.node, pc.host, pc.recorded.LastChange) {
		return "", false // The command has not run, or must run again anyway.
	}
	var newKeys []string
	for _, other := range w.callsOf(pc.node, pc.call.host, pc.scope.Results) {
		if !other.call.runs() || w.book.identities.Compare(digest, other.call.args) != identity.Same {
			continue
		}
		if kept := slices.Index(oldKeys, other.call.item); kept >= 0 {
			oldKeys = slices.Delete(oldKeys, kept, kept+1)
		} else {
			newKeys = append(newKeys, other.call.item)
		}
	}
	rank := slices.Index(newKeys, pc.call.item)
	if rank < 0 || rank >= len(oldKeys) {
		return "", false
	}
	return oldKeys[rank], true
}
