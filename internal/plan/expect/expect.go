// Package expect is what a plan promises about a node's turn: whether it reboots, and whether its guests stay (ADR 114).
package expect

import "github.com/pxrun/pxrun/engine/module"

// Likelihood is how far a plan knows of a reboot.
type Likelihood int

// The likelihoods. An unexpected reboot is made only if it turns out to be due on a drained node.
const (
	Possible Likelihood = iota
	Certain
	Unexpected
)

// Reboot is the Intent of a change that reboots.
type Reboot struct {
	Likelihood Likelihood
	// Why is short enough for a table.
	Why string
}

// InPlace is recorded when it is settled that a node keeps its guests. That binds the run, across a resume too.
type InPlace struct {
	// Task is the path of the block's drain.
	Task string `json:"task"`
	Node string `json:"node"`
}

// Kind names the record.
func (InPlace) Kind() string { return "in_place" }

// Keeper is a target that keeps those records.
type Keeper interface {
	KeepInPlace(node string)
	KeptInPlace(node string) bool
}

// KeepInPlace settles that the task's block does not drain a node. In a plan, that counts from its approval on.
func KeepInPlace(t module.Target, node string) {
	if k, ok := t.(Keeper); ok {
		k.KeepInPlace(node)
	}
}

// KeptInPlace reports whether that is settled.
func KeptInPlace(t module.Target, node string) bool {
	k, ok := t.(Keeper)
	return ok && k.KeptInPlace(node)
}

// Lookahead is a target that knows the tasks that are planned after its own.
type Lookahead interface {
	RunsLater(name, node string) bool
	RunsEarlierInBlock(name, node string) bool
}

// RunsEarlierInBlock is RunsLater for the earlier tasks of the same rolling block.
func RunsEarlierInBlock(t module.Target, name, node string) bool {
	ahead, ok := t.(Lookahead)
	return ok && ahead.RunsEarlierInBlock(name, node)
}

// RunsLater reports whether a later task with a module may run, as far as the selection and its condition tell.
func RunsLater(t module.Target, name, node string) bool {
	ahead, ok := t.(Lookahead)
	return ok && ahead.RunsLater(name, node)
}
