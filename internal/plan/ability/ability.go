// Package ability declares optional interfaces ("abilities") that the engine's module.Target implements, and that
// modules obtain by type assertion. It holds those that fit no other package of internal/plan. engine/abilities.go
// lists all abilities.
package ability

import (
	"context"
	"sync/atomic"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// LateChecker is a target that runs checks after all tasks are planned.
type LateChecker interface {
	// AfterPlan schedules a check, whose error counts as an error of the task's plan. It returns false if the check will
	// not run, because no plan is being made for approval.
	AfterPlan(check func(context.Context) error) bool
}

// CounterKeeper is a target that keeps numbers which all tasks of a run share.
type CounterKeeper interface {
	// Counter returns the number with a name. It starts at 0, and is kept until the process ends.
	Counter(name string) *atomic.Int64
}

// Counter is a target's number with a name, or a new one if the target keeps none.
func Counter(target any, name string) *atomic.Int64 {
	if keeper, ok := target.(CounterKeeper); ok {
		return keeper.Counter(name)
	}
	return new(atomic.Int64)
}

// Conditional is a target that knows whether its task depends on a condition.
type Conditional interface {
	// HasCondition reports whether the task, or a block around it, has a "when".
	HasCondition() bool
}

// Resumed is a target that knows what the earlier attempts of its run have done.
type Resumed interface {
	// HasEarlierChange reports whether an earlier attempt has begun a change whose ID matches, in any task.
	HasEarlierChange(matches func(id string) bool) bool
	// RepeatsWork reports whether an earlier attempt has completed this task on this host, or has begun the task's
	// change with this ID.
	RepeatsWork(changeID string) bool
	// NoteWritten records the digest of the content that the run has written to a file on this host.
	NoteWritten(path, sum string)
	// HasWritten reports whether sum is the last digest that was recorded for the file.
	HasWritten(path, sum string) bool
}

// Adviser is a target that completes advice which does not pass through the engine.
type Adviser interface {
	// KeepRestrictions gives the commands in a text the run's limit and holds.
	KeepRestrictions(text string) string
}

// BaselineKeeper is a target that lets a plan update pxrun's own records about objects that need no change.
type BaselineKeeper interface {
	// KeepBaseline has a command run on a host at the end of an apply. It replaces an earlier command of the same name.
	// The command counts as no change, and never runs if the plan is not applied.
	KeepBaseline(name, host string, write transport.Command)
}

// KeepBaseline hands a command to a target, if that keeps baselines.
func KeepBaseline(target any, name, host string, write transport.Command) {
	if keeper, ok := target.(BaselineKeeper); ok {
		keeper.KeepBaseline(name, host, write)
	}
}
