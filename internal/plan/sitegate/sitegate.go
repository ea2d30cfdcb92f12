// Package sitegate holds what the engine and the modules share about the site's gate blocks.
//
// A gate must pass before a node leaves service and after it is back. A module declares its Role in that. From the roles,
// package runbooks decides where the gates are asked, and the module gate decides what their answer means at each Moment.
// A gate must also pass before one of its guests restarts: see GuardRestart.
package sitegate

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
)

// Runbook is the built-in runbook to which the undos of all gates belong. It needs no arguments.
const Runbook = "release_nodes"

// Role says what a task does to the service of its nodes.
type Role int

// The roles. A reboot has both.
const (
	Leaves Role = 1 << iota
	Returns
)

// Guarded is implemented by the arguments of the modules that gates apply to.
type Guarded interface{ GateRole() Role }

// RoleOf returns the role of a task with these arguments, or 0.
func RoleOf(args any) Role {
	if guarded, ok := args.(Guarded); ok {
		return guarded.GateRole()
	}
	return 0
}

type (
	momentKey struct{}
	guestsKey struct{}
)

// QuestionOf returns the question about a host.
func QuestionOf(ctx context.Context, t module.Target, host string) module.GateQuestion {
	q := t.Rules().GateQuestion(host)
	if moment, ok := ctx.Value(momentKey{}).(module.Moment); ok {
		q.Moment = moment
	}
	return q
}

// Ask returns the first failure among the gates of a host. With tags, it asks only the gates that select one of them.
func Ask(ctx context.Context, t module.Target, host string, moment module.Moment, tags ...string) error {
	for _, gate := range t.Rules().Gates() {
		isSelected := len(tags) == 0 || slices.Contains(tags, gate.Tag)
		if gate.Host != host || !isSelected {
			continue
		}
		if err := gate.Ask(context.WithValue(ctx, momentKey{}, moment)); err != nil {
			return err
		}
	}
	return nil
}

// Tags are the tags by which the task's gates select their guests.
func Tags(t module.Target) []string {
	tags := lists.Map(t.Rules().Gates(), func(g module.Gate) string { return g.Tag })
	return lists.Without(lists.SortedSet(tags), "")
}

// Problem is the name by which a user accepts that a gate or check fails on a node.
func Problem(node, name string) checks.Problem {
	return checks.Problem{Check: "gate", Node: node, Subject: name}
}

// Selector is implemented by the arguments of the module gate.
type Selector interface {
	// GuestTag is "" for a gate without guests.
	GuestTag() string
	// GuestsToDrain lists the selected guests that run on the target's node and are not in its drain record, as "vm:100 ct:101".
	// beginsDrain says that the node is still in service, and that the gate's before and after scripts apply to its drain.
	// If they are withdrawn by a before script, it warns if no other guest of the gate runs.
	GuestsToDrain(ctx context.Context, t module.Target, areWithdrawn bool) (guests string, beginsDrain bool, err error)
}

// Script is implemented by the arguments of a before or after script.
type Script interface {
	// InGate returns the arguments that the script has in a gate block, given the gate's.
	InGate(gate any) any
}

// WithGuests passes the result of Selector.GuestsToDrain to a before or after script.
func WithGuests(ctx context.Context, guests string) context.Context {
	return context.WithValue(ctx, guestsKey{}, guests)
}

// GuestsOf returns the value of WithGuests, or "".
func GuestsOf(ctx context.Context) string {
	guests, _ := ctx.Value(guestsKey{}).(string)
	return guests
}
