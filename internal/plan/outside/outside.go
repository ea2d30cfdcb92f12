// Package outside describes a run's effects outside its hosts: HTTP requests, messages, and files on the controller.
// Each such action goes through a Door, which records it, or skips it in a rehearsal: a run against the simulated lab.
package outside

import (
	"context"
	"errors"
	"net"
	"strings"
)

// Kind is the type of an external action.
type Kind string

// The kinds.
const (
	Request Kind = "request"
	Message Kind = "message"
	File    Kind = "file"
)

// Informs reports whether the kind only delivers results to people. Such an action cannot leave work half done.
func (k Kind) Informs() bool { return k == Message || k == File }

// Action is one external action. All its fields are safe to show and to record.
type Action struct {
	Kind Kind
	// Name is the name of the action's task, such as "post". To is the server, or "controller".
	Name, To string
	Summary  string
	// Path is where a file is saved.
	Path string
	// Reads means that the action changes nothing.
	Reads bool
}

// ErrNoResponse marks the failure of a request that may succeed later, because its server is down or is still starting.
var ErrNoResponse = errors.New("no response")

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

// Door controls the external actions of a run.
type Door interface {
	// Send records an action and calls send. In a rehearsal it lists the action instead, and returns a *LeftOutError.
	Send(ctx context.Context, a Action, send func(context.Context) error) error
	// LeaveOut is for work that does not go through Send, such as checking a request's effect. In a rehearsal, it lists the
	// work as skipped and returns true. Otherwise it returns false, and the caller does the work.
	LeaveOut(what string) bool
	// Incomplete reports whether an action of the task was skipped, so that the task's effect cannot be expected.
	Incomplete() bool
}

// LeftOutError reports that a rehearsal has skipped an action. It is not a failure. The caller uses Door.LeaveOut to list the
// work that depends on the action.
type LeftOutError struct{ Door Door }

func (*LeftOutError) Error() string { return "a rehearsal does not contact external services" }

// NeverLeft reports whether an error proves that nothing was sent or saved. A failure to connect does; a missing reply does not.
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
