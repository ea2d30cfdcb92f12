// Package undo has the types that the engine and the modules share for the undos of hooks and scripts (ADR 98). Such an
// undo is a module.Undo with an Origin. The package knows neither Lua nor the journal.
//
// A script that makes a temporary change, such as silencing an alert, first registers a command or a Lua function that
// reverts it. The undo may run much later, in another process. Its Origin therefore says where to find the function in
// the site, and has the values of the variables that the function uses.
package undo

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Kind says how an undo is executed.
type Kind string

// The kinds. Only a Command is stored in full. The code of the other kinds is looked up in the site.
const (
	Command   Kind = "command"
	Function  Kind = "function"    // a function of the script that registered the undo
	AfterHook Kind = "counterpart" // the matching `after` hook of a hook that has registered no undo
)

// Origin says where in a site an undo comes from. It is stored in the journal, which is copied to the nodes, so it
// contains no code and no secret.
type Origin struct {
	Kind Kind `json:"kind"`
	// Key distinguishes the undo from the other undos of its script.
	Key string `json:"key,omitempty"`
	// Host is the host that the task ran for. A command may run on another.
	Host string `json:"host"`
	// Task is the path of the task in the runbook that declares it; "" for a runbook's own script.
	Task string `json:"task,omitempty"`
	Item string `json:"item,omitempty"`
	// Hook is "before" or "after" if the task's before or after script has registered the undo. Otherwise it is empty.
	Hook string `json:"hook,omitempty"`
	// Steps are the steps of a Lua runbook in which the undo was registered. A resume repeats them after the undo has run.
	Steps []string `json:"steps,omitempty"`
	// Always means that the undo also runs after a success.
	Always bool `json:"always,omitempty"`
	// Renewed means that the change expires unless its script is repeated; see Request.Renew.
	Renewed bool `json:"renewed,omitempty"`
	// RecordsStart is false if an older pxrun has registered the undo, which wrote neither the event Started nor the field Renewed.
	// A resume must then assume that the temporary change may have ended.
	RecordsStart bool `json:"records_start,omitempty"`

	// Function identifies the Lua function, and Values are the values that the script has explicitly registered for it.
	Function string         `json:"function,omitempty"`
	Values   map[string]any `json:"values,omitempty"`
	// Record is an encoded snapshot of the script's variables that the function uses, and of its other inputs.
	Record string `json:"record,omitempty"`
	// Limit has the hosts of a run with --limit.
	Limit []string `json:"limit,omitempty"`
	// Trusted means that this machine has stored the Origin. A copy from the nodes may be forged.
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
	// Renew, if set, extends a temporary change that would expire, such as a silence. It is called at intervals of Every.
	Renew func(context.Context) error
	Every time.Duration
}

// Keeper keeps the undos of a task's script.
type Keeper interface {
	// RegisterUndo returns when the undo is stored.
	RegisterUndo(ctx context.Context, r Request) error
	// DropUndo removes an undo without running it. A missing undo is not an error, because a resumed script drops it
	// again.
	DropUndo(ctx context.Context, key string) error
	// UpdateUndo replaces the Record of an undo that is still pending.
	UpdateUndo(ctx context.Context, key, record string) error
	// SaveUndoText stores a text on the controller, outside the journal.
	SaveUndoText(name, text string) error
}

// Recorder is used by the Lua interpreter to save Origin.Record, the snapshot of a script's variables. Update and SaveText
// correspond to Keeper's UpdateUndo and SaveUndoText. IsSecret and HasProtectedFile keep secrets out of the journal.
type Recorder interface {
	Update(ctx context.Context, key, record string) error
	IsSecret(text string) bool
	// HasProtectedFile reports whether one of the paths is a file that not every user may read, or whether that is unknown.
	// Text from such a file is treated as confidential.
	HasProtectedFile(ctx context.Context, host string, paths []string) bool
	SaveText(name, text string) error
	Warn(text string)
}

// Inputs are the saved data that the Lua function of an undo needs when it finally runs.
type Inputs struct {
	Origin
	// Keepers are the hosts that may store a copy of the Origin, and so could forge it: Origin.Host and the hosts of its cluster.
	// Unless the Origin is Trusted, the function may send the Origin's text only to these hosts.
	Keepers []string
	// LoadText gives what SaveUndoText has stored in the undo's run; "" if this machine does not have it.
	LoadText func(name string) string
}

type inputsKey struct{}

// In returns a copy of ctx that carries the inputs.
func (i Inputs) In(ctx context.Context) context.Context {
	return context.WithValue(ctx, inputsKey{}, i)
}

// InputsOf returns the inputs that In has stored in ctx, or the zero value.
func InputsOf(ctx context.Context) Inputs {
	i, _ := ctx.Value(inputsKey{}).(Inputs)
	return i
}
