// Package summary builds the summary of a run from its events. The terminal, notifications and web pages show the same
// value, in the order of its fields (ADR 140). Texts from hosts may contain control characters, which the caller removes.
package summary

import (
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// Run is the summary of a run, over all of its attempts.
type Run struct {
	// Down are the guests that should run and do not: the differences of the verdict, or what the events say if there is none.
	Down Outages
	// Mentioned are the other guests that have stopped running, such as those that their owners have switched off.
	Mentioned Outages
	// Guests says how often and for how long each guest was interrupted.
	Guests Interruptions
	Moves  []Move
	// Status is "" until the run has ended.
	Status    event.Status
	Causes    []Cause
	Hosts     Hosts
	Installed Installations
	Patched   Machines
	// Began says that the latest attempt got beyond its plan.
	Began bool
	// Drains says that the runbook takes nodes out of service. The nodes' states then say more than the tasks do.
	Drains bool
}

// PlanFailed reports whether the run has ended because its plan was refused or could not be made.
func (r Run) PlanFailed() bool {
	return !r.Began && slices.Contains([]event.Status{event.Refused, event.Failed, event.Unreachable}, r.Status)
}

// Builder collects events. The zero value is ready to use.
type Builder struct {
	runbook  string
	began    bool
	end      event.RunDone
	guests   guestLog
	hosts    hostLog
	packages packageLog
	patched  patchLog
}

// Add takes the next event.
func (b *Builder) Add(e event.Event) {
	switch body := e.Body.(type) {
	case event.RunStarted:
		b.runbook = body.Runbook
		b.began = false
		b.end = event.RunDone{}
	case event.StepStarted:
		b.began = b.began || !body.Planning
	case event.ChangeStarted, event.NodeStarted, event.StageStarted:
		b.began = true
	case event.RunDone:
		b.end = body
	case module.PatchedGuest:
		b.patched.add(body)
	}
	b.guests.add(e)
	b.hosts.add(e)
	b.packages.add(e)
}

// NotRunning returns Run.Down and Run.Mentioned, without the cost of the rest.
func (b *Builder) NotRunning() (down, mentioned Outages) {
	return b.guests.notRunning(b.end.Summary.Nodes)
}

// Patched returns Run.Patched, without the cost of the rest.
func (b *Builder) Patched() Machines { return b.patched.machines() }

// Complete takes the end of an attempt before it is stored, and returns it with the guests of all attempts.
func (b *Builder) Complete(at time.Time, end event.RunDone) event.RunDone {
	b.Add(event.Event{Time: at, Body: end})
	end.Summary.Interrupted = b.guests.interruptions(true).Noticeable()
	end.Summary.Patched = b.Patched().withoutPackages()
	if end.Summary.Judged {
		end.Summary.Nodes = correctNodes(end.Summary.Nodes, end.Summary.Down)
	}
	return end
}

// Run returns the summary of the events so far.
func (b *Builder) Run() Run { return b.EndedBy(b.end) }

// EndedBy returns the summary of a run with the given end.
func (b *Builder) EndedBy(end event.RunDone) Run {
	hasDrain := slices.ContainsFunc(end.Summary.Steps, func(s event.StepSummary) bool { return s.Module == "drain" })
	down, mentioned := b.guests.notRunning(end.Summary.Nodes)
	return Run{
		Down:      down,
		Mentioned: mentioned,
		Guests:    b.guests.interruptions(end.Status != ""),
		Moves:     slices.Clone(b.guests.moves.all),
		Status:    end.Status,
		Causes:    causesOf(end, b.runbook),
		Hosts:     b.hosts.list(end),
		Installed: b.packages.installations(end.Summary.Nodes),
		Patched:   b.Patched(),
		Began:     b.began,
		Drains:    hasDrain || len(end.Summary.Nodes) > 0,
	}
}

// Succeeded reports whether a run or task has ended without a failure.
func Succeeded(s event.Status) bool { return s == event.OK || s == event.Changed || s == event.Skipped }

// IsHandled reports whether a status is that of a failure which the runbook has rescued or ignored.
func IsHandled(s event.Status) bool { return s == event.Rescued || s == event.Ignored }

// mostNames is the length at which a list of hosts or guests is shortened.
const mostNames = 6
