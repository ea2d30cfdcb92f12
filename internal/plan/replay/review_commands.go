package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A Lua script's task() call runs a command on pve1 and pve2, and fails on pve2. A resume retries the call, but normally skips
// the command on pve1 (see commands.go). This file finds the exceptions, in which that command starts over, or the user is asked.
//
// r.predictedResume is a dry run of the present script. It shows which recorded calls the resume will reach or repeat.

// reviewCommands decides about each successful command, and drops the records of those that start over. It returns the "abandoned"
// calls, which the script no longer makes. If the user removes pve2 from the call above, the recorded call is abandoned and the
// edited one looks new. The run therefore searches the abandoned calls too (Call.ClaimCommand), and still skips pve1.
func (r *reviewer) reviewCommands() (abandoned []address) {
	for _, call := range r.recordedCalls {
		commands := r.past.commands[call.address()]
		if len(commands) == 0 || r.predictedResume.reusesResultOf(call) {
			continue
		}
		isAbandoned := !r.predictedResume.reaches(call)
		if isAbandoned {
			abandoned = append(abandoned, call.address())
		}
		for _, c := range commands {
			item := resume.Item{Decision: resume.Decide(r.commandFacts(call, c), r.choice), Work: "task " + c.Command.Task, Host: c.Command.Host}
			if c.Command.InRunbook {
				item.Decision = r.decideInRunbook()
				item.Work += " (if still due)"
			}
			if item.Reason == resume.Finished && r.log.valueOf(c.Entry) == "" { // To skip it, the resume needs its recorded outputs.
				item.Decision = resume.Decision{Action: r.choice.Action(), Reason: resume.OutputLost}
			}
			if item.Action == resume.StartOver {
				r.addDecisions(c.dropped())
			} else if isAbandoned && item.Action == resume.Skip {
				item.Decision = resume.Decision{Action: resume.StartOver, Reason: resume.Edited}
				item.Work += " (only if the command itself has changed)" // This only informs the user: the record is not dropped.
			}
			call.commandItems = append(call.commandItems, item)
		}
	}
	return abandoned
}

// decideInRunbook decides about a command of a called HCL runbook, which can only be retried as a whole. The command starts over
// if a user attends the resume or has already made a choice. Otherwise the decision is Ask, which stops an automatic resume.
func (r *reviewer) decideInRunbook() resume.Decision {
	if cannotAskUser := !r.cfg.Attended && r.choice == resume.NoChoice; cannotAskUser {
		return resume.Decision{Action: resume.Ask, Reason: resume.MayHavePrepared}
	}
	return resume.Decision{Action: resume.StartOver, Reason: resume.FollowsChange}
}

// commandFacts returns the input of resume.Decide for c, a command that has succeeded within the task() call.
func (r *reviewer) commandFacts(call *pastCall, c *pastCommand) resume.History {
	facts := resume.History{
		Finished:            true,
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
