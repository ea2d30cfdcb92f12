package lua

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lazy"
	lua "github.com/yuin/gopher-lua"
)

// This file implements the Lua table `undo`, with which a script registers how its next change is reverted:
//
//	undo.define("start", function(values) … end)   -- names a function
//	undo.call("start", {node = "pve1"})            -- registers a call of that function
//	local id = undo.run(host, "command")           -- registers a command
//	undo.drop(id)                                  -- cancels a registration
//
// A registration is written to the journal, because the undo may run later in another process. It includes a snapshot of the
// function's variables (see undo_capture.go).
//
// The types of args are already checked. s.raise does not return, and s.outside lets other Lua threads run during a wait.

// Undos stores the undos that a script registers to revert its changes.
type Undos interface {
	// Register returns after the undo has been recorded.
	Register(ctx context.Context, u Undo) error
	// Drop removes the undo with this ID, if it exists, without running it.
	Drop(ctx context.Context, id string) error
}

// Undo is a command on a host, or else a function of the script: see Script.Undo.
type Undo struct {
	// ID is the same for the same command or call.
	ID      string
	Host    string
	Command Command

	Function string
	Values   map[string]Value
	// Record has the variables, times and other inputs that the function needs from this run.
	Record string
	// Renew is the interval at which the script is to run again; 0 for never.
	Renew time.Duration

	// Always means that the undo also runs after a success.
	Always bool
	// Steps names the steps that enclose the registration, the innermost first.
	Steps []string
}

// undoFuncs returns the functions of the Lua table `undo`.
func undoFuncs(env Environment) []Func {
	always := Param{
		Name: "always", Type: typeBool, Optional: true, Default: false,
		Doc: "run the undo when the task, the work on the host, or the run finishes, even if nothing else is reverted",
	}
	id := []Param{{Name: "id", Type: typeText, Doc: "the undo's ID, for undo.drop"}}
	return []Func{
		{
			Name: "undo.run", Doc: "Registers a command that reverts the script's next change. See [hooks and undo](../guides/undo.md).",
			Params: []Param{
				{Name: "host", Type: "host", Doc: "the host that runs the command"},
				{Name: "command", Type: typeText + "|" + typeTexts, Doc: "the command, as in host:run; it must be safe to run twice"},
				{Name: "options", Type: typeTable, Optional: true, Doc: "options", Fields: []Param{
					always,
					{Name: "timeout", Type: typeDuration, Optional: true, Default: 2 * time.Minute, Doc: "the time limit for the command"},
				}},
			},
			Returns: id, Errors: "the script is a gate or a module; the command contains a secret",
			Example: `undo.run(host("pve1"), "systemctl start cron")`,
			builtin: undoRegistrationBuiltin(env, "undo.run", commandUndo),
		},
		{
			Name: "undo.define", Doc: "Defines a named function for undo.call. Call undo.define before the script first accesses a host or a server.",
			Params: []Param{
				{Name: "name", Type: typeText, Doc: "a name that describes the undo in lists and reports"},
				{Name: "fn", Type: typeFunction, Doc: "the function, which receives the values passed to undo.call; it must be safe to run twice"},
			},
			Errors:  "the script has already accessed a host or a server; the name is already in use",
			Example: `undo.define("start cron", function(values) host(values.node):run("systemctl start cron") end)`,
			builtin: defineUndo,
		},
		{
			Name: "undo.call", Doc: "Registers a call of a function from undo.define, which reverts the script's next change.",
			Params: []Param{
				{Name: "name", Type: typeText, Doc: "the function's name"},
				{
					Name: "values", Type: typeTable, Optional: true, Default: map[string]Value{},
					Doc: "a table of named values for the function: numbers, booleans and single words",
				},
				{Name: "options", Type: typeTable, Optional: true, Doc: "options", Fields: []Param{
					always,
					{
						Name: "renew", Type: typeDuration, Optional: true,
						Doc: "run the script of the task or hook again at this interval, to renew a change that would otherwise expire",
					},
				}},
			},
			Returns: id, Errors: "the script is a gate or a module; there is no such function; a value is not a number, a boolean or a single word",
			Example: "undo.define(\"say\", function(values) print(values.node) end)\nundo.call(\"say\", {node = \"pve1\"})",
			builtin: undoRegistrationBuiltin(env, "undo.call", functionUndo),
		},
		{
			Name: "undo.drop", Doc: "Cancels an undo that this script has registered.",
			Params:  []Param{{Name: "id", Type: typeText, Doc: "the ID returned by undo.run or undo.call"}},
			Errors:  "the script is a gate or a module",
			Example: `undo.drop(undo.run(host("pve1"), "systemctl start cron"))`,
			builtin: dropUndo,
		},
	}
}

// undoState is what one execution of a script knows about its undo functions. The script names such a function with
// undo.define, and registers it with undo.call to revert a change.
//
// The function may run later in another process. That process repeats the script's preamble, which is the code before the
// first access to a host or a server. Anything else that the function needs must be stored in the undo's record.
type undoState struct {
	defined         map[string]*Function // by the name given to undo.define
	preambleEndedBy string               // the name of the call that has ended the preamble; "" until then
	fromPrompt      bool                 // the code was typed at a prompt, so no other process can repeat it
	invocation      *undoInvocation      // set only if Script.Undo has started the script, to run an undo function

	// The variables of the undo functions:

	// recreatable has the values that the preamble creates, such as functions and secrets. Its keys are the name of the undo
	// function, and then a path such as "config.token".
	recreatable map[string]map[string]lua.LValue
	// slotsAtDefinition has each function's variables as they were at undo.define.
	slotsAtDefinition map[string]map[slotKey]*slot
	// tracked has the registered undos whose records are still updated when the script assigns to a variable that they use.
	tracked []*undoCapture
	// updatedIDs has the IDs of the undos whose records such an assignment has changed.
	updatedIDs map[string]bool

	// The other inputs of the records:

	modules           []string          // the modules that require has loaded, in order
	sources           []*textSource     // output that may come from protected files
	private           []privateText     // possible secrets, which are stored only on the controller
	lookups           map[string]lookup // the script's calls of var() and hosts()
	hasLiteralLookups bool              // lookups includes the calls found in the script's source
	clockReadings     []float64         // the times that the preamble has read
	lastReading       float64           // the latest time that the script has read
}

func (u *undoState) isRunningUndo() bool { return u.invocation != nil }

func (u *undoState) isInPreamble() bool { return u.preambleEndedBy == "" }

// defineUndo implements undo.define(name, fn).
func defineUndo(s *session, l *lua.LState, args []Value) int {
	name := args[0].(string)
	switch {
	case s.undos.fromPrompt:
		l.RaiseError("undo.define: a function entered at the prompt cannot be reloaded later: use undo.run")
	case !s.undos.isInPreamble():
		l.RaiseError("undo.define: move this call above the first call of %s, because an undo runs the script only up to that point",
			s.undos.preambleEndedBy)
	case name == "":
		l.RaiseError("undo.define: argument 1 (name) is empty")
	case s.undos.defined[name] != nil:
		l.RaiseError("undo.define: %q is already defined", name)
	}
	if s.undos.defined == nil {
		s.undos.defined = map[string]*Function{}
		s.undos.slotsAtDefinition = map[string]map[slotKey]*slot{}
		s.undos.updatedIDs = map[string]bool{}
	}
	s.undos.defined[name] = args[1].(*Function)
	s.undos.slotsAtDefinition[name] = s.scanUndoVariables(l, name).slots // to see later which variables the script has set
	return 0
}

var errNoUndos = errors.New("only available in lua tasks, hooks and runbooks, and not inside an undo function")

// undoRegistrationBuiltin implements undo.run and undo.call. read builds the undo from the call's arguments.
func undoRegistrationBuiltin(env Environment, name string, read func(*session, []Value) (Undo, error)) builtin {
	return func(s *session, l *lua.LState, args []Value) int {
		if env.Undos == nil {
			s.raise(l, name, errNoUndos)
		}
		u, err := read(s, args)
		if err != nil {
			s.raise(l, name, err)
		}
		u.Always = args[2].(map[string]Value)["always"].(bool)
		id, err := s.addUndo(l, u, name, args)
		if err != nil {
			s.raise(l, name, err)
		}
		s.newText(l, id) // pushes the result
		return 1
	}
}

// commandUndo reads the arguments of undo.run(host, command, options).
func commandUndo(_ *session, args []Value) (Undo, error) {
	c := Command{Mutates: true, Timeout: args[2].(map[string]Value)["timeout"].(time.Duration)}
	c.Script, _ = args[1].(string)
	c.Argv, _ = args[1].([]string)
	if c.Script == "" && (len(c.Argv) == 0 || c.Argv[0] == "") {
		return Undo{}, errors.New("argument 2 (command) is empty")
	}
	return Undo{Host: hostOf(args).Name(), Command: c}, nil
}

// functionUndo reads the arguments of undo.call(name, values, options).
func functionUndo(s *session, args []Value) (Undo, error) {
	name, values := args[0].(string), args[1].(map[string]Value)
	if s.undos.defined[name] == nil {
		return Undo{}, fmt.Errorf("argument 1 (name): no function %q was defined with undo.define.%s",
			name, diag.DidYouMean(name, keysOf(s.undos.defined)))
	}
	if err := checkUndoValues(values); err != nil {
		return Undo{}, fmt.Errorf("argument 2 (values): %w", err)
	}
	renew, given := args[2].(map[string]Value)["renew"].(time.Duration)
	if given && renew < time.Second {
		return Undo{}, errors.New("argument 3 (options): \"renew\" must be at least 1s")
	}
	return Undo{Function: name, Values: values, Renew: renew}, nil
}

// addUndo completes an undo, registers it, and returns its ID. name and args are those of the script's call.
func (s *session) addUndo(l *lua.LState, u Undo, name string, args []Value) (id string, err error) {
	identity := fmt.Sprintf("%q %q %q %q %v %t", u.Host, u.Command.Script, u.Command.Argv, u.Function, u.Values, u.Always)
	if isCommand := u.Function == ""; isCommand {
		u.ID = s.undoID(identity)
		return u.ID, s.registerUndo(l, u, name, args)
	}
	capture, err := s.captureUndo(l, u.Function) // a snapshot of the function's variables
	if err != nil {
		return "", err
	}
	if u.Record, err = capture.recordJSON(); err != nil {
		return "", err
	}
	u.ID = s.undoID(identity + capture.variablesText()) // the same call with other variables is another undo
	capture.call = identity
	capture.id = u.ID
	s.startTracking(capture) // later assignments may update the snapshot
	if err := s.registerUndo(l, u, name, args); err != nil {
		return "", err
	}
	capture.registered = true // only now does the journal have a record that assignments can update
	return u.ID, nil
}

// undoID derives an ID from the text that describes an undo, so that an equal registration replaces the earlier one. If
// the earlier undo's snapshot has been updated since, that undo must be kept, and hashing again gives another ID.
func (s *session) undoID(identity string) string {
	for {
		identity = fmt.Sprintf("%.8x", sha256.Sum256([]byte(identity)))
		if !s.undos.updatedIDs[identity] {
			return identity
		}
	}
}

// registerUndo writes an undo to the journal, with the steps that enclose the call.
func (s *session) registerUndo(l *lua.LState, u Undo, name string, args []Value) error {
	if s.inCompletedStep(l) { // a completed step that a resume replays has registered its undos already
		return nil
	}
	for step := s.steps[l]; step != "" && !slices.Contains(u.Steps, step); step = s.outerSteps[step] {
		u.Steps = append(u.Steps, step)
	}
	texts := callTexts(name, args)
	step, scope := s.steps[l], s.scopeOf(l)
	_, err := s.outside(func(ctx context.Context) ([]Value, error) {
		if scope != nil { // the script is a runbook, whose calls are recorded for a resume
			if err := scope.NoteUndo(ctx, u.ID); err != nil {
				return nil, err
			}
			// The approval identifies a call by the digest of its name and arguments (texts). Pass that digest in ctx, without
			// recording a result that a resume would replay.
			ctx = scope.NewUnrecordedCall(texts).In(ctx)
		}
		return nil, s.environment().Undos.Register(within(ctx, step), u)
	})
	return err
}

var undoIDForm = lazy.Compile(`^[0-9a-f]{16}$`)

// dropUndo implements undo.drop(id).
func dropUndo(s *session, l *lua.LState, args []Value) int {
	id, undos := args[0].(string), s.environment().Undos
	s.undos.tracked = slices.DeleteFunc(s.undos.tracked, func(c *undoCapture) bool { return c.id == id })
	var err error
	switch {
	case undos == nil:
		err = errNoUndos
	case !undoIDForm.MatchString(id):
		err = fmt.Errorf("argument 1 (id): %q is not a result of undo.run or undo.call", id)
	case s.inCompletedStep(l): // a completed step that a resume replays has dropped the undo already
	default:
		_, err = s.outside(func(ctx context.Context) ([]Value, error) { return nil, undos.Drop(ctx, id) })
	}
	if err != nil {
		s.raise(l, "undo.drop", err)
	}
	return 0
}
