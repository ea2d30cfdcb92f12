// Package expect holds what a plan promises about the work on a node: whether the node reboots, and whether its guests
// stay on it (ADR 114).
package expect

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
)

// Likelihood is how sure a plan is that a node reboots.
type Likelihood int

// The likelihoods. A NotExpected reboot happens only if it turns out to be necessary on a drained node.
const (
	Possible Likelihood = iota
	Certain
	NotExpected
)

// Reboot is the module.Change.Intent of a change that reboots. It tells later tasks and reports how likely the reboot
// is.
type Reboot struct {
	Likelihood Likelihood
	// Why is short enough for a table.
	Why string
}

// InPlace records the decision to upgrade a node without a drain. The run must keep to this decision, even after a
// resume.
type InPlace struct {
	// Task is the path of the block's drain.
	Task string `json:"task"`
	Node string `json:"node"`
}

// Kind names the record.
func (InPlace) Kind() string { return "in_place" }

// Keeper is a module.Target that stores InPlace records.
type Keeper interface {
	KeepInPlace(node string)
	KeptInPlace(node string) bool
}

// KeepInPlace decides that the task's rolling block does not drain a node. During planning, the decision takes effect
// when the plan is approved.
func KeepInPlace(t module.Target, node string) {
	if k, ok := t.(Keeper); ok {
		k.KeepInPlace(node)
	}
}

// KeptInPlace reports whether KeepInPlace was called for the node.
func KeptInPlace(t module.Target, node string) bool {
	k, ok := t.(Keeper)
	return ok && k.KeptInPlace(node)
}

type onlyWorkKey struct{}

// WithOnlyWork marks the plans by which a run finds out whether a host has anything to do. Their refusals have no effect.
func WithOnlyWork(ctx context.Context) context.Context {
	return context.WithValue(ctx, onlyWorkKey{}, true)
}

// AsksOnlyForWork reports whether a module may omit its safety checks, which it makes again when it is performed.
func AsksOnlyForWork(ctx context.Context) bool { return ctx.Value(onlyWorkKey{}) != nil }

// Lookahead is a target that knows the tasks that are planned after its own.
type Lookahead interface {
	// In both methods, name is the name of a module.
	RunsLater(name, node string) bool
	RunsEarlierInBlock(name, node string) bool
}

// RunsLater reports whether a later task with the named module may run on the node, judging by the task selection and
// that task's condition.
func RunsLater(t module.Target, name, node string) bool {
	ahead, ok := t.(Lookahead)
	return ok && ahead.RunsLater(name, node)
}

// RunsEarlierInBlock is RunsLater for the earlier tasks of the same rolling block.
func RunsEarlierInBlock(t module.Target, name, node string) bool {
	ahead, ok := t.(Lookahead)
	return ok && ahead.RunsEarlierInBlock(name, node)
}
