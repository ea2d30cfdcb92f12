package lua

import (
	"context"
	"time"
)

// This file declares the Lua table `undo`, with which a script says how to revert a change before it makes the
// change. undo.run registers a command. undo.define names a Lua function, and undo.call registers a call of it.
// undo_register.go implements them.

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
