package lua

import (
	"context"
	"errors"
)

// Steps remember what is done of a script, so that a later run of it need not do it again.
type Steps interface {
	// Begin begins a step. One that is over has its result; then its function is not called.
	Begin(ctx context.Context, name string) (result Value, over bool, err error)
	// End keeps the result of a step, which is made of texts, numbers, booleans, lists and maps.
	End(ctx context.Context, name string, result Value) error
}

// errNoRunbook is what the functions of runbooks say in other scripts.
var errNoRunbook = errors.New(`only available in runbooks: declare runbook "NAME" { script = "FILE" }, or use pxrun run FILE`)

// performing are the functions that only runbooks have.
func performing(env Environment) []Func {
	return []Func{
		{
			Name: "task", Doc: "Runs a module as a task, like a `task \"module\" \"…\" { … }` block in HCL. " +
				"pxrun plans, applies and verifies the task. Only available in runbooks.",
			Params: []Param{
				{Name: "module", Type: typeText, Doc: "the module, such as \"service\", or a runbook, such as \"rolling_upgrade\""},
				{Name: "args", Type: typeTable, Optional: true, Default: map[string]Value{}, checkSelection: (*session).checkHosts, Doc: "the task's arguments, named as in HCL. " +
					"A block is a table, and repeated blocks are a list. " +
					"`hosts` lists hosts or their names, and defaults to all nodes of the cluster"},
			},
			Returns: []Param{{Name: "result", Type: typeTable, Doc: "a task on one host or on the whole cluster also has the module's outputs, by name", Open: true, Fields: []Param{
				{Name: "changed", Type: typeBool, Doc: "whether the task changed anything"},
				{Name: "results", Type: typeTable, Doc: "the result for each host, by host name"},
			}}},
			Errors:  "there is no such module or runbook; an argument is invalid; planning fails for a host (nothing is changed); the task fails",
			Example: `if task("service", {name = "chrony", hosts = {"pve1"}}).changed then print("restarted") end`,
			Call: func(ctx context.Context, args []Value) ([]Value, error) {
				if env.Task == nil {
					return nil, errNoRunbook
				}
				result, err := env.Task(ctx, args[0].(string), args[1].(map[string]Value))
				return []Value{result}, err
			},
		},
		{
			Name: "step", Doc: "Calls a function and records its results. `pxrun resume` does not repeat the work of a completed step. Only available in runbooks.",
			Params: []Param{
				{Name: "name", Type: typeText, Doc: "the step's name, unique in the run"},
				{Name: "fn", Type: typeFunction, Doc: "the step's work"},
			},
			Returns: []Param{{Name: "result", Type: typeAny, Doc: "copies of the function's return values: strings, numbers, booleans, hosts, guests, and tables of them"}},
			Errors:  "the function fails (a resumed run calls it again); a result cannot be stored, such as a function, a secret or more than 1 MiB of data",
			Example: `local version = step("look", function() return hosts()[1]:facts().hostname end)`,
			builtin: stepBuiltin(env),
		},
	}
}

// stepKey is where the context of a host function has the name of the step.
type stepKey struct{}

// StepOf is the name of the step in which a script called a host function; "" outside of steps.
func StepOf(ctx context.Context) string {
	name, _ := ctx.Value(stepKey{}).(string)
	return name
}

// within tells a host function in which step it is called.
func within(ctx context.Context, step string) context.Context {
	if step == StepOf(ctx) { // a script that another has called begins outside of steps
		return ctx
	}
	return context.WithValue(ctx, stepKey{}, step)
}

// HostOf gives the host that a script handed over.
func HostOf(v Value) (Host, bool) {
	h, ok := v.(hostObject)
	return h.Host, ok
}
