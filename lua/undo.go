package lua

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lazy"
	lua "github.com/yuin/gopher-lua"
)

// This file implements the Lua table `undo`, with which a script says how to revert a change before it makes the
// change. undo.run registers a command. undo.define names a Lua function, and undo.call registers a call of it. The
// function may run later in another process, so its variables are captured with the registration (undo_capture.go),
// kept up to date (undo_tracking.go), and restored before it runs (undo_run.go).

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

var errNoUndos = errors.New("only available in lua tasks, hooks and runbooks, and not inside an undo function")

// undoFuncs returns the functions of the Lua table `undo`.
func undoFuncs(env Environment) []Func {
	always := Param{
		Name: "always", Type: typeBool, Optional: true, Default: false,
		Doc: "run the undo even if nothing else is reverted; the undo runs when the task, the work on the host, or the run finishes",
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
			Name: "undo.call", Doc: "Registers a function call that reverts the script's next change. Define the function with undo.define first.",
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
			Name: "undo.drop", Doc: "Cancels an undo that this script has registered. The undo does not run.",
			Params:  []Param{{Name: "id", Type: typeText, Doc: "the ID returned by undo.run or undo.call"}},
			Errors:  "the script is a gate or a module",
			Example: `undo.drop(undo.run(host("pve1"), "systemctl start cron"))`,
			builtin: dropUndo,
		},
	}
}

var undoIDForm = lazy.Compile(`^[0-9a-f]{16}$`)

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

// addUndo completes an undo, registers it, and returns its ID. name and args are those of the script's call.
func (s *session) addUndo(l *lua.LState, u Undo, name string, args []Value) (id string, err error) {
	identity := fmt.Sprintf("%q %q %q %q %v %t", u.Host, u.Command.Script, u.Command.Argv, u.Function, u.Values, u.Always)
	if isCommand := u.Function == ""; isCommand {
		u.ID = s.undoID(identity)
		return u.ID, s.registerUndo(l, u, name, args)
	}
	capture, err := s.captureUndo(l, u.Function)
	if err != nil {
		return "", err
	}
	if u.Record, err = capture.recordJSON(); err != nil {
		return "", err
	}
	u.ID = s.undoID(identity + capture.variablesText()) // the same call with other variables is another undo
	capture.call = identity
	capture.id = u.ID
	s.startTracking(capture)
	if err := s.registerUndo(l, u, name, args); err != nil {
		return "", err
	}
	capture.registered = true // only now does the journal have a record that assignments can update
	return u.ID, nil
}

// registerUndo writes an undo to the journal, with the steps that enclose the call.
func (s *session) registerUndo(l *lua.LState, u Undo, name string, args []Value) error {
	if s.isRerun(l) { // a completed step that a resume replays has registered its undos already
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
			ctx = scope.Unrecorded(texts).In(ctx) // identifies the call for the approval
		}
		return nil, s.environment().Undos.Register(within(ctx, step), u)
	})
	return err
}

func dropUndo(s *session, l *lua.LState, args []Value) int {
	id, undos := args[0].(string), s.environment().Undos
	s.undos.tracked = slices.DeleteFunc(s.undos.tracked, func(c *undoCapture) bool { return c.id == id })
	var err error
	switch {
	case undos == nil:
		err = errNoUndos
	case !undoIDForm.MatchString(id):
		err = fmt.Errorf("argument 1 (id): %q is not a result of undo.run or undo.call", id)
	case !s.isRerun(l):
		_, err = s.outside(func(ctx context.Context) ([]Value, error) { return nil, undos.Drop(ctx, id) })
	}
	if err != nil {
		s.raise(l, "undo.drop", err)
	}
	return 0
}

func commandUndo(_ *session, args []Value) (Undo, error) {
	c := Command{Mutates: true, Timeout: args[2].(map[string]Value)["timeout"].(time.Duration)}
	c.Script, _ = args[1].(string)
	c.Argv, _ = args[1].([]string)
	if c.Script == "" && (len(c.Argv) == 0 || c.Argv[0] == "") {
		return Undo{}, errors.New("argument 2 (command) is empty")
	}
	return Undo{Host: hostOf(args).Name(), Command: c}, nil
}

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

func defineUndo(s *session, l *lua.LState, args []Value) int {
	name := args[0].(string)
	switch {
	case s.undos.fromPrompt:
		l.RaiseError("undo.define: a function entered at the prompt cannot be reloaded later: use undo.run")
	case s.undos.preambleEndedBy != "":
		l.RaiseError("undo.define: move this call above the first call of %s, because an undo runs the script only up to that point", s.undos.preambleEndedBy)
	case name == "":
		l.RaiseError("undo.define: argument 1 (name) is empty")
	case s.undos.defined[name] != nil:
		l.RaiseError("undo.define: %q is already defined", name)
	case s.undos.defined == nil:
		s.undos.defined = map[string]*Function{}
		s.undos.declared = map[string]map[slotKey]*slot{}
		s.undos.updated = map[string]bool{}
	}
	s.undos.defined[name] = args[1].(*Function)
	s.undos.declared[name] = s.scanUndoVariables(l, name).slots
	return 0
}
