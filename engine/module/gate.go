package module

import "context"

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

// Moment says when a gate is asked.
type Moment int

// The moments.
const (
	// Anytime is for a gate task, and for a module that decides itself what a closed gate means.
	Anytime Moment = iota
	// Leaving is before a node leaves service, and Back is after its return.
	Leaving
	Back
	// Between is before one of the gate's guests stops, after another has.
	Between
	// OtherGuest is before a guest restarts that the gate does not select. The gate only checks that it selects any guest.
	OtherGuest
)

// GateQuestion is what the run knows when it asks a gate about a node.
type GateQuestion struct {
	// Name is the label of the gate block, or "" for a gate task.
	Name   string
	Moment Moment
	// Repairs says that the run rolls back the node that may have closed the gate.
	Repairs bool
	// MayOpen says that the run may open the gate before it reaches the node, for example by returning another node to service.
	MayOpen bool
}
