package module

import (
	"context"
	"time"
)

// Companions is a Target that knows the whole of its task: for a module that works on each host alone and has to mind the others.
type Companions interface {
	// TaskHosts are the names of all hosts that the task is for, those that have failed included.
	TaskHosts() []string
}

// Teller is a Target that shows results.
type Teller interface {
	// Tell reports what the user ran the task for, such as a measured time. It is shown whatever the verbosity, unless that is
	// quiet, and it is no warning.
	Tell(host, text string)
}

// TaskHosts are the names of all hosts that a task is for, as far as the target knows.
func TaskHosts(t Target) []string {
	if c, ok := t.(Companions); ok {
		return c.TaskHosts()
	}
	var names []string
	for _, h := range t.Hosts() {
		names = append(names, h.Name)
	}
	return names
}

// Tell reports a result, in the log where the target shows none.
func Tell(t Target, host, text string) {
	if teller, ok := t.(Teller); ok {
		teller.Tell(host, text)
		return
	}
	t.Log(host, text)
}

// Echoer is a Target that records the output of commands that change nothing. That of others is always recorded.
type Echoer interface {
	// Echo records what a command printed that was run for its output.
	Echo(host string, stdout, stderr []byte)
}

// Phased is a Target that knows whether the plan is still being made or already carried out: a run has its id in both.
type Phased interface{ Performing() bool }

// Performing reports whether the plan is being carried out. What is waited for then, a plan only tells of.
func Performing(t Target) bool {
	if p, ok := t.(Phased); ok {
		return p.Performing()
	}
	return t.Run() != ""
}

// Guarded is a Target that knows whether something may still be begun.
type Guarded interface {
	// GoOn is why nothing more may be begun on a host; nil if it may.
	GoOn(ctx context.Context, host string) error
}

// GoOn is why nothing more may be begun on a host: the run was told to stop, or it cannot be proved that no other one is at work. A change
// that waits before it takes a host down asks right before it does.
func GoOn(ctx context.Context, t Target, host string) error {
	if g, ok := t.(Guarded); ok {
		return g.GoOn(ctx, host)
	}
	return nil
}

// Situation is what a task must know of its run beyond Target.Planned.
type Situation struct {
	// Beside are the changes of earlier tasks of the same parallel block. They may be made before or after the task's own.
	// Empty while applying.
	Beside []Planned
	// Deferred are the modules of earlier tasks whose changes are not known yet. Empty while applying.
	Deferred []string
	// Rehearsal says that the run must leave the files of the controller alone.
	Rehearsal bool
	// Comparing says that the plan only serves to show differences, and will not be applied.
	Comparing bool
	// Step tells the task from all others of its runbook: its path, and the key of its for_each in brackets.
	Step string
	// Approved are the task's changes in the approved plan, or while planning those of the saved plan that is to be applied.
	// A module that is free to choose, such as the node of a new guest, keeps to them. They must not be modified.
	Approved []Change
	// Urgent says that the run has no lease and is about to be applied unread: see Urgency.
	Urgent bool
	// Elapsed is the time since the command began.
	Elapsed time.Duration
}

// Urgency is implemented by the arguments of a task that may have to beat a power failure. A run that begins with an urgent
// task takes no lease, and needs no approval if it has no other task.
type Urgency interface{ Urgent() bool }

// Gate is a gate block of the site, for one host.
type Gate struct {
	Name, Host string
	// Tag selects the gate's guests. It is "" if the gate has none.
	Tag string
	// HasBefore says that the gate has a before script, which takes its guests out of their service for each drain.
	HasBefore bool
	// Ask is nil if the run may go on. Like a gate task, it waits only while the plan is carried out.
	Ask func(context.Context) error
	// Invalid says that the gate's block has an error, so its guests are unknown. Ask returns that error.
	Invalid bool
}

// Gated is a Target that has the site's gate blocks. A task with Urgency decides itself what a closed one means.
type Gated interface{ Gates() []Gate }

// GatesOf returns the gates of a target.
func GatesOf(t Target) []Gate {
	if g, ok := t.(Gated); ok {
		return g.Gates()
	}
	return nil
}

// Situated is a Target that knows its Situation.
type Situated interface{ Situation() Situation }

// SituationOf returns the Situation of a target; the zero value if it has none.
func SituationOf(t Target) Situation {
	if s, ok := t.(Situated); ok {
		return s.Situation()
	}
	return Situation{}
}
