package engine

import (
	"maps"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/zclconf/go-cty/cty"
)

// The journal identifies the for_each items of a list by their positions. If the list [a, b] has become [b] before a resume,
// "item 0 is finished" would wrongly apply to b. This file detects such shifts for decideResumption. The list may have been
// edited, or may come from a read-only command (a read) whose output (answer) has changed.

// checkSameLoopItem refuses to count one item's finished task for another item. The journal names the tasks of a runbook
// that is called in a loop by position, so the other item would run only the later tasks: a removal without its backup.
func (w *pastWork) checkSameLoopItem(pc pastCall, decision resume.Decision) error {
	n := pc.node
	staysFinished := w.e.cfg.OnDoubt == resume.ChoiceContinue && decision.Action != resume.StartOver
	if n.task.LoopItem == nil || !staysFinished || !pc.recorded.HasMade(pc.call.item) {
		return nil
	}
	if w.hasFinishedHost(n, pc.call.host) { // No later task runs on this host either.
		return nil
	}
	original := pc.scope
	original.Results = w.originalResults()
	before, now := n.task.LoopItem(original), n.task.LoopItem(pc.scope)
	if !now.IsWhollyKnown() || now.IsNull() || now.RawEquals(before) {
		return nil
	}
	// If the original item is lost, only different arguments prove that the item has moved.
	if !before.IsWhollyKnown() && (!pc.call.known() || w.compareArguments(pc) != identity.Different) {
		return nil
	}
	return &module.Refusal{
		Host: pc.call.host, Gate: "resume task " + n.task.Name,
		Saw:  "the task has run for another item than the one that now has its position in the loop",
		Want: "the same items in the same order",
		Fix:  "resume with --on-doubt=start-over, or start a new run",
	}
}

// hasNewList reports whether a task loops over a list from a read that has got a new answer. An index may then mean another item.
func (w *pastWork) hasNewList(pc pastCall) bool {
	if pc.node.task.Items == nil || !pc.call.runs() {
		return false
	}
	// The list depends on a repeated read if it becomes unknown without the results of those reads.
	withoutAnswers := maps.Clone(pc.scope.Results)
	for _, choice := range w.listChoices() {
		if read := w.b.byPath(choice.Step); read != nil && usesCurrentAnswer(choice) {
			delete(withoutAnswers, read.task.Name)
		}
	}
	if len(withoutAnswers) == len(pc.scope.Results) { // No read was repeated.
		return false
	}
	if _, unknown, _ := w.e.itemsOf(w.b, pc.node, pc.call.host, withoutAnswers); unknown == nil {
		return false
	}
	items, _, _ := w.e.itemsOf(w.b, pc.node, pc.call.host, pc.scope.Results)
	for i, item := range items {
		if item.Key != strconv.Itoa(i) { // The keys of a map do not shift.
			return false
		}
	}
	return true
}

// resultOfMovedItem finds the result of a command that has run under another key, before its for_each was edited.
func (w *pastWork) resultOfMovedItem(pc pastCall) (_ HostResult, found bool) {
	if pc.node.task.Items == nil || !pc.call.runs() || !pc.node.isImperative(pc.call.args) {
		return HostResult{}, false
	}
	commandIdentity := w.b.identities.Of(pc.call.args, pc.node.task.Sensitive)
	oldKeys := slices.Clone(pc.recorded.MadeWith[commandIdentity])
	if len(oldKeys) == 0 || !w.isStillValid(pc.node, pc.host, pc.recorded.LastChange) {
		return HostResult{}, false
	}
	// Several items may have the same command. Drop those that have kept their key, and pair the others in order.
	var newKeys []string
	for _, other := range w.callsOf(pc.node, pc.call.host, pc.scope.Results) {
		if !other.call.runs() || w.b.identities.Compare(commandIdentity, other.call.args) != identity.Same {
			continue
		}
		if i := slices.Index(oldKeys, other.call.item); i >= 0 {
			oldKeys = slices.Delete(oldKeys, i, i+1)
		} else {
			newKeys = append(newKeys, other.call.item)
		}
	}
	rank := slices.Index(newKeys, pc.call.item)
	if rank < 0 || rank >= len(oldKeys) {
		return HostResult{}, false
	}
	result := w.itemResult(pc.node, pc.host, &call{item: oldKeys[rank], args: pc.call.args}, pc.recorded)
	if !pc.node.outputsUsed() {
		return result, true
	}
	// Another item may have replaced the outputs that are stored under the old key.
	return result, result.Outputs != cty.NilVal && w.storedArgumentsAre(pc, oldKeys[rank])
}
