// Package outside describes what a run does past its hosts: requests, messages and files of the controller. All of it
// goes through a Door, which records it, or leaves it out in a rehearsal.
package outside

import (
	"context"
	"errors"
	"net"
	"strings"
)

// Kind is the way by which something leaves a run.
type Kind string

// The kinds.
const (
	Request Kind = "request"
	Message Kind = "message"
	File    Kind = "file"
)

// Informs reports whether the kind only carries results to people. That leaves nothing half done.
func (k Kind) Informs() bool { return k == Message || k == File }

// Action is one thing that leaves a run. All of it may be shown and recorded.
type Action struct {
	Kind Kind
	// Name is that of its task: "post". To is the server, or "controller".
	Name, To string
	Summary  string
	// Path is where a file is saved.
	Path string
	// Reads says that it changes nothing.
	Reads bool
}

// HTTP is the action of a request.
func HTTP(method, server string, changes bool) Action {
	return Action{
		Kind: Request, Name: strings.ToLower(method), To: server,
		Summary: "send a " + method + " request", Reads: !changes,
	}
}

// String is the summary for a place that does not show To.
func (a Action) String() string {
	if a.Kind == Request {
		return a.Summary + " to " + a.To
	}
	return a.Summary
}

// Door is a target that knows what may leave its run.
type Door interface {
	// Send records an action and calls send. In a rehearsal it lists the action instead, and returns a *LeftOutError.
	Send(ctx context.Context, a Action, send func(context.Context) error) error
	// LeaveOut reports whether something must stay undone because it is outside. If so, the run lists it.
	LeaveOut(what string) bool
	// Incomplete reports whether something of the task was left out, so that its effect cannot be expected.
	Incomplete() bool
}

// DoorOf returns the door of a module's target. One that belongs to no run lets everything through.
func DoorOf(target any) Door {
	if door, ok := target.(Door); ok {
		return door
	}
	return unrestrictedDoor{}
}

type unrestrictedDoor struct{}

func (unrestrictedDoor) Send(ctx context.Context, _ Action, send func(context.Context) error) error {
	return send(ctx)
}
func (unrestrictedDoor) LeaveOut(string) bool { return false }
func (unrestrictedDoor) Incomplete() bool     { return false }

// LeftOutError says that an action was not taken. It is no failure. What depends on the action is listed with Door.
type LeftOutError struct{ Door Door }

func (*LeftOutError) Error() string { return "a rehearsal does not contact external services" }

// NeverLeft reports whether an error proves that the action had no effect. After a time-out, nobody knows.
func (a Action) NeverLeft(err error) bool {
	if a.Kind == File {
		return err != nil
	}
	failed, ok := errors.AsType[*net.OpError](err)
	return ok && (failed.Op == "dial" || failed.Op == "proxyconnect")
}

// Entry is a line in a run's list of what it sent, or left out.
type Entry struct {
	Step string `json:"step,omitempty"`
	Kind Kind   `json:"kind,omitempty"`
	What string `json:"what"`
	// Count is how often it was sent.
	Count int `json:"count,omitempty"`
}

// Count adds up the entries' counts, and those of requests alone.
func Count(entries []Entry) (all, requests int) {
	for _, e := range entries {
		all += e.Count
		if e.Kind == Request {
			requests += e.Count
		}
	}
	return all, requests
}
