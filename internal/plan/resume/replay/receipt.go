package replay

import "slices"

// Receipt is what a resume needs in order to ask a host about a command. It is part of the event with which the command starts.
type Receipt struct {
	// Boot is the host's boot ID.
	Boot string `json:"boot,omitempty"`
	// ID is the transport.Command.Receipt.
	ID string `json:"id,omitempty"`
	// NeedsOutput says that the run uses the output, which the host does not keep.
	NeedsOutput bool `json:"needs_output,omitempty"`
	// IfDone is added to the script's log if the host has the ID.
	IfDone []Entry `json:"if_done,omitempty"`
}

// SuccessEntry returns the entry that would record a command of the call as successful, without any result.
func (c *Call) SuccessEntry(command Command, noOutputs string) Entry {
	if c.outcomeOf != nil { // The command is the whole call, as in host:run.
		return c.entry(ChangeDone, "{}")
	}
	return c.commandEntry(command, noOutputs).Entry
}

// reviewBoots raises a doubt about the finished commands on each host that has booted, if work remains there.
func (r *reviewer) reviewBoots() {
	for host := range r.cfg.Booted {
		isOnHost := func(at address) bool { return r.descriptions[at].Machine.mayAlter(Subject("host/" + host)) }
		if !slices.ContainsFunc(r.predictedResume.plannedChanges(), isOnHost) {
			continue
		}
		for _, c := range r.recordedCalls {
			if r.isFinishedChange(c) && r.describe(c).IsCommand && isOnHost(c.address()) {
				c.facts.Booted = true
			}
		}
	}
}
