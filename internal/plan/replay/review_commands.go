package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A resume normally skips the commands that have succeeded within an unfinished task() call (see commands.go). This file
// finds the exceptions, in which such a command starts over, or the user is asked.

// reviewCommands decides about each such command, and drops the records of those that start over. It returns the calls that
// have such commands or changed tasks, but that the script no longer makes.
func (r *reviewer) reviewCommands() (abandoned []address) {
	for _, call := range r.recordedCalls {
		commands := r.past.commands[call.address()]
		hasProgress := len(commands) > 0 || len(r.past.changedTasks[call.address()]) > 0
		if !hasProgress || r.predictedResume.reusesResultOf(call) {
			continue
		}
		isAbandoned := !r.predictedResume.reaches(call)
		if isAbandoned {
			abandoned = append(abandoned, call.address())
		}
		startsOverOn := map[string]bool{}
		for _, c := range commands {
			facts := r.commandFacts(call, c)
			facts.FollowsChange = facts.FollowsChange || startsOverOn[c.Command.Host]
			item := resume.Item{Decision: resume.Decide(facts, r.choice), Work: "task " + c.Command.Task, Host: c.Command.Host}
			if item.Reason == resume.Finished && r.log.valueOf(c.Entry) == "" {
				item.Decision = resume.Decision{Action: r.choice.Action(), Reason: resume.OutputLost}
			}
			if item.Action == resume.StartOver {
				startsOverOn[c.Command.Host] = true
				r.addDecisions(c.dropped())
			} else if isAbandoned && item.Action == resume.Skip {
				item.Decision = resume.Decision{Action: resume.StartOver, Reason: resume.Edited}
				item.Work += " (only if the command itself has changed)" // ClaimCommand finds that out
			}
			call.commandItems = append(call.commandItems, item)
		}
	}
	return abandoned
}

// commandFacts collects the input of resume.Decide for the successful command c of an unfinished call.
func (r *reviewer) commandFacts(call *pastCall, c *pastCommand) resume.History {
	facts := resume.History{
		Finished:            true,
		CleanedUp:           call.facts.CleanedUp,
		ChangesAfterFailure: call.facts.ChangesAfterFailure,
		Undone:              c.surelyUndone,
		MayHavePrepared:     c.undone || c.Command.MayBeNeeded,
		EditUnknown:         c.Command.FromFile && r.cfg.SiteEdited,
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
