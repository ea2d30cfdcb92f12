package replay

import (
	"crypto/rand"
	"maps"
	"path"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/identity"
)

// A Lua script's task() call runs a command on pve1 and pve2, and fails on pve2. A resume retries the call, but normally skips
// the command on pve1 (see commands.go). This file finds the exceptions, in which that command starts over, or the user is asked.
//
// r.predictedResume is a dry run of the present script. It shows which recorded calls the resume will reach or repeat.

// commandReview decides about the successful commands within unfinished calls.
type commandReview struct{ *reviewer }

// reviewCommands decides about each successful command, and drops the records of those that start over. It returns the "abandoned"
// calls, which the script no longer makes. If the user removes pve2 from the call above, the recorded call is abandoned and the
// edited one looks new. The run therefore searches the abandoned calls too (Call.ClaimCommand), and still skips pve1.
func (r commandReview) reviewCommands() (abandoned []address) {
	var heirs []*dryRunCall
	for _, call := range r.recordedCalls {
		commands := r.past.commands[call.address()]
		ownsPath := call.Path != "" && r.log.pathOf(call) != ""
		if (len(commands) == 0 && !ownsPath) || r.predictedResume.reusesResultOf(call) {
			continue
		}
		at := call.address()
		if heir := r.findHeir(call, heirs); heir != nil {
			heirs = append(heirs, heir)
			at = heir.address
			r.addDecisions(Entry{Kind: ChangeBegun, Scope: at.scope, Key: at.key, Tasks: heir.tasks, Path: r.log.pathOf(call), On: call.On})
		} else if !r.predictedResume.reaches(call) {
			abandoned = append(abandoned, at)
		}
		for _, c := range commands {
			r.reviewCommand(call, c, at)
		}
	}
	return abandoned
}

// findHeir returns the new call that an edit has made of an unfinished one, or nil. It has the same arguments, or else the same scope.
func (r commandReview) findHeir(old *pastCall, taken []*dryRunCall) *dryRunCall {
	if !r.cfg.Edited || r.predictedResume.reaches(old) || slices.ContainsFunc(r.past.commands[old.address()], r.isStillCalled) {
		return nil
	}
	sameName := func(a, b string) bool { return path.Base(a) == path.Base(b) }
	candidates := lists.Filter(r.predictedResume.callsByScope(), func(c *dryRunCall) bool {
		was := r.past.calls[c.address]
		editWasReverted := was != nil && !was.isFinished() && was.Path != "" && was.Path == old.Path
		return (was == nil || editWasReverted) && !slices.Contains(taken, c) && slices.EqualFunc(c.tasks, old.Tasks, sameName)
	})
	if moved, found := lists.Find(candidates, func(c *dryRunCall) bool { return c.digest() == old.address().digest() }); found {
		return moved
	}
	return lists.First(candidates, func(c *dryRunCall) bool { return c.scope == old.Scope })
}

// isStillCalled reports whether a new call has the same command, and so will claim its record.
func (r commandReview) isStillCalled(c *pastCommand) bool {
	isSame := func(digest string) bool { return identity.Equal(c.Command.Arguments, digest) }
	return !c.Command.InRunbook && slices.ContainsFunc(slices.Collect(maps.Values(r.sourceDigests)), isSame)
}

// reviewCommand decides about one command of a call that now has the address at.
func (r commandReview) reviewCommand(call *pastCall, c *pastCommand, at address) {
	facts, outputs := r.commandFacts(call, c), r.log.valueOf(c.Entry)
	wasEdited := at.digest() != call.address().digest()
	engineDecides := c.Command.InRunbook && r.log.pathOf(call) != ""
	if c.Command.InRunbook {
		facts.EditUnknown = wasEdited
		facts.MayHavePrepared = c.undone || !engineDecides
	} else {
		facts.Edited, facts.Command = wasEdited, true
	}
	item := resume.Item{Decision: resume.Decide(facts, r.choice), Work: "task " + c.Command.Task, Host: c.Command.Host}
	if item.Reason == resume.Finished && outputs == "" { // To skip it, the resume needs its recorded outputs.
		item.Decision = resume.Decision{Action: r.choice.Action(), Reason: resume.OutputLost}
	}
	record := Entry{Kind: CommandDone, Scope: at.scope, Key: c.Key, Value: outputs, Command: c.Command}
	if at != call.address() {
		record.Key = at.key + " " + rand.Text()
		r.decisions = append(r.decisions, pendingEntry{Entry: record}, pendingEntry{Entry: c.dropped()})
	}
	isReached := r.predictedResume.reached[at] != nil
	if item.Action == resume.StartOver {
		record.Kind, record.Value = CommandDropped, string(item.Reason)
		r.decisions = append(r.decisions, pendingEntry{Entry: record})
	} else if item.Action == resume.Skip && !isReached && !r.isStillCalled(c) {
		item.Decision = resume.Decision{Action: resume.StartOver, Reason: resume.Edited}
		item.Work += " (if a new call has it)" // This only informs the user: the record is not dropped.
	}
	if engineListsIt := engineDecides && isReached && item.Action != resume.Ask; !engineListsIt {
		call.commandItems = append(call.commandItems, item)
	}
}

// commandFacts returns the input of resume.Decide for c, a command that has succeeded within the task() call.
func (r commandReview) commandFacts(call *pastCall, c *pastCommand) resume.History {
	facts := resume.History{
		Finished:            true,
		FromPlace:           call.facts.FromPlace && !r.log.Postpones(c.Command.Host),
		CleanedUp:           call.facts.CleanedUp,
		ChangesAfterFailure: call.facts.ChangesAfterFailure,
		Undone:              c.surelyUndone,
		MayHavePrepared:     c.undone || c.Command.MayBeNeeded,      // the script's undo, or the command's own, may have reverted it
		EditUnknown:         c.Command.FromFile && r.cfg.SiteEdited, // an edit of its file would not show in the call's arguments
	}
	// If an earlier call runs again and stops a service, this command may be needed to start the service again.
	for _, earlier := range r.recordedCalls {
		isChange := earlier.Kind == ChangeDone && !earlier.isNotification()
		if !isChange || !r.machineOf(earlier).mayAlter(Subject("host/"+c.Command.Host)) {
			continue
		}
		repeatsForResult := r.predictedResume.executesAgain(earlier) && r.isResultLost(earlier)
		if (earlier.startOverArranged || repeatsForResult) && slices.Contains(r.callsAfter(earlier), call) {
			facts.MayFollow = true
		}
	}
	return facts
}
