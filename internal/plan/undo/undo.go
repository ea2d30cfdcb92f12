// Package undo is what the engine and the modules share about the undos of hooks and scripts (ADR 98). Such an undo is
// a module.Undo with an Origin. The package knows neither Lua nor the journal.
package undo

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Kind says how an undo is paid.
type Kind string

// The kinds. Only a command is on record itself: the others are found in the site.
const (
	Command     Kind = "command"
	Function    Kind = "function"    // of the script that registered it
	Counterpart Kind = "counterpart" // of a hook that has registered nothing
)

// Origin says where in a site an undo comes from. It is on record, so it has no code and no secret.
type Origin struct {
	Kind Kind `json:"kind"`
	// Key tells the undo from the others of its script.
	Key string `json:"key,omitempty"`
	// Host is the host that the task ran for. A command may run on another.
	Host string `json:"host"`
	// Task is the path of the task in the runbook that declares it; "" for a runbook's own script.
	Task string `json:"task,omitempty"`
	Item string `json:"item,omitempty"`
	// Hook is "before" or "after" for the script of such a block of the task.
	Hook string `json:"hook,omitempty"`
	// Steps are those of a Lua runbook in which it was registered. A resume repeats them once it is paid.
	Steps []string `json:"steps,omitempty"`
	// Always says that it is paid after a success too.
	Always bool `json:"always,omitempty"`

	Function string         `json:"function,omitempty"`
	Values   map[string]any `json:"values,omitempty"`
	// Record has the variables that the function uses, and the other inputs of its run.
	Record string `json:"record,omitempty"`
	// Limit has the hosts of a run with --limit.
	Limit []string `json:"limit,omitempty"`
	// Trusted says that this machine has written the record. One from the nodes may be forged.
	Trusted bool `json:"-"`
}

// Request is an undo as a script registers it.
type Request struct {
	// Origin lacks Host, Task, Item and Hook, which the engine knows.
	Origin  Origin
	Summary string
	// OfRunbook says that the script is the body of the runbook.
	OfRunbook bool
	// Command is run on the host On.
	On      string
	Command transport.Command
	// Renew, if set, is called at intervals of Every until the undo is settled.
	Renew func(context.Context) error
	Every time.Duration
}

// Keeper is a module.Target that keeps the undos of its script.
type Keeper interface {
	// RegisterUndo returns when the undo is on record.
	RegisterUndo(ctx context.Context, r Request) error
	// DropUndo takes an undo off the record unpaid. One that is not there is no error: a resumed script drops it again.
	DropUndo(ctx context.Context, key string) error
	// UpdateUndo replaces the Record of an undo, if that undo is still on record.
	UpdateUndo(ctx context.Context, key, record string) error
	// SaveUndoText stores a text on the controller, outside the journal.
	SaveUndoText(name, text string) error
}

// Recorder is what a script needs to keep the variables of its undos on record.
type Recorder interface {
	Update(ctx context.Context, key, record string) error
	IsSecret(text string) bool
	// HasProtectedFile reports whether one of the paths is a file that not every user may read, or whether that is unknown.
	HasProtectedFile(ctx context.Context, host string, paths []string) bool
	SaveText(name, text string) error
	Warn(text string)
}

// Inputs are what the function of an undo gets from its record.
type Inputs struct {
	Origin
	// Keepers are the hosts that could have written a record which is not trusted.
	Keepers []string
	// LoadText gives what SaveUndoText has stored in the undo's run; "" if this machine does not have it.
	LoadText func(name string) string
}

type inputsKey struct{}

// In returns a context for the function.
func (i Inputs) In(ctx context.Context) context.Context {
	return context.WithValue(ctx, inputsKey{}, i)
}

// InputsOf gives the zero value for a context without any.
func InputsOf(ctx context.Context) Inputs {
	i, _ := ctx.Value(inputsKey{}).(Inputs)
	return i
}
