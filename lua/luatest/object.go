package luatest

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pxrun/pxrun/lua"
)

// labObject is a lab in a test.
type labObject struct {
	Lab
	test *running
}

// Class is that of labs.
func (*labObject) Class() string { return "lab" }

func (*labObject) String() string { return "lab" }

// faultObject is a fault in a test.
type faultObject struct {
	Planned
	kind string
}

// Class is that of faults.
func (*faultObject) Class() string { return "fault" }

func (f *faultObject) String() string { return f.kind }

// outcome is what commands return.
var outcome = []lua.Param{{Name: "result", Type: "table", Doc: "the result", Fields: []lua.Param{
	{Name: "exit", Type: "number", Doc: "the exit status: see docs/reference/cli.md"},
	{Name: "output", Type: "string", Doc: "the command's output"},
	{Name: "changes", Type: "string[]", Doc: "the applied or planned changes, such as \"pve1: create file /etc/motd\""},
	{Name: "gates", Type: "table[]", Doc: "the results of all gates, including the built-in gates", Fields: []lua.Param{
		{Name: "gate", Type: "string", Doc: "the gate's name; for a Lua gate, the script's file name"},
		{Name: "host", Type: "string", Doc: "the host that the gate checked; empty if the gate has no host"},
		{Name: "saw", Type: "string", Doc: "the gate's message"},
		{Name: "open", Type: "boolean", Doc: "whether the gate passed"},
	}},
}}}

func labClass() lua.Class {
	methods := append(commands(), lua.Func{
		Name: "fault", Doc: "Simulates a fault, immediately or when a given event occurs. `pxrun lab fault list` shows the kinds of faults.",
		Params: []lua.Param{
			{Name: "kind", Type: "string", Doc: "the kind of fault, as in `pxrun lab fault add`"},
			{Name: "options", Type: "table", Optional: true, Doc: "where and when the fault occurs", Fields: []lua.Param{
				{Name: "host", Type: "string", Optional: true, Default: "", Doc: "the affected host; some kinds of faults need no host"},
				{Name: "value", Type: "string|number", Optional: true, Doc: "the fault's parameter, which depends on the kind"},
				{Name: "match", Type: "string", Optional: true, Default: "", Doc: "trigger the fault when a command matches this regular expression"},
				{Name: "phase", Type: "string", Optional: true, Default: "", Doc: "trigger the fault in this phase of a long-running program, such as migrate:transfer"},
				{Name: "package", Type: "string", Optional: true, Doc: "trigger the fault on each node that gets this update: NAME or NAME=VERSION"},
				{Name: "nth", Type: "number", Optional: true, Doc: "trigger the fault at the n-th command that matches"},
				{Name: "every", Type: "boolean", Optional: true, Default: false, Doc: "trigger the fault at every command that matches"},
				{Name: "chance", Type: "number", Optional: true, Doc: "the probability (up to 1) that a matching command triggers the fault; " +
					"the same seed gives the same results"},
				{Name: "after", Type: "duration", Optional: true, Doc: "a delay in simulated time"},
			}},
		},
		Returns: []lua.Param{{Name: "fault", Type: "fault", Doc: "the fault"}}, Errors: "the kind, host or phase is unknown",
		Example: `local f = lab {nodes = 3}:fault("fail", {host = "pve1", match = "qm migrate", value = "no room"})`, Call: addFault,
	}, lua.Func{
		Name: "guest", Doc: "Adds a guest.",
		Params: []lua.Param{{Name: "guest", Type: "table", Doc: "a guest in the format of the option `guests`, without `ha`"}}, Errors: "the guest cannot be added to the node",
		Example: `lab {nodes = 3}:guest {id = 200, node = "pve2", type = "lxc"}`,
		Call: func(ctx context.Context, args []lua.Value) ([]lua.Value, error) {
			return nil, labOf(args).AddGuest(ctx, args[1].(map[string]lua.Value))
		},
	}, lua.Func{
		Name: "power", Doc: "Powers a machine off or on. Booting takes a while.",
		Params: []lua.Param{{Name: "host", Type: "string", Doc: "the host's name"}, {Name: "on", Type: "boolean", Doc: "true to power on, false to power off"}},
		Errors: "there is no such machine",
		Example: "local c = lab {nodes = 3}\nc:power(\"pve3\", false)\nc:power(\"pve3\", true)\n" +
			"wait(function() return (pcall(function() c:host(\"pve3\"):run(\"true\") end)) end, {timeout = \"10m\"}) -- until the node responds",
		Call: func(_ context.Context, args []lua.Value) ([]lua.Value, error) {
			return nil, labOf(args).Power(args[1].(string), args[2].(bool))
		},
	}, lua.Func{
		Name: "advance", Doc: "Advances simulated time for the test, the nodes and their gates. `time.sleep` and `wait` also advance the time.",
		Params: []lua.Param{{Name: "duration", Type: "duration", Doc: "the time to add"}}, Errors: "the test times out", Example: `lab {nodes = 1}:advance("10m")`,
		Call: func(ctx context.Context, args []lua.Value) ([]lua.Value, error) {
			return nil, labOf(args).Environment().Sleep(ctx, args[1].(time.Duration))
		},
	}, lua.Func{
		Name: "host", Doc: "A host of the lab. The test connects to it over SSH, as pxrun does.",
		Params:  []lua.Param{{Name: "name", Type: "string", Doc: "the host's name"}},
		Returns: []lua.Param{{Name: "host", Type: "host", Doc: "the host, as in docs/reference/lua.md"}},
		Errors:  "the host does not exist", Example: `local text = lab {nodes = 3}:host("pve1"):run("uname -r").stdout`,
		Call: func(_ context.Context, args []lua.Value) ([]lua.Value, error) {
			hosts := labOf(args).Environment().Hosts
			for _, h := range hosts {
				if h.Name() == args[1].(string) {
					return []lua.Value{lua.HostValue(h)}, nil
				}
			}
			return nil, unknown(args[1].(string), hosts)
		},
	}, lua.Func{
		Name: "cluster", Doc: "The cluster of the lab.", Returns: []lua.Param{{Name: "cluster", Type: "cluster", Doc: "the cluster, as in docs/reference/lua.md"}},
		Errors: "the site has no cluster, or several clusters", Example: `expect.equal(lab {nodes = 3}:cluster():votes().total, 3)`,
		Call: func(ctx context.Context, args []lua.Value) ([]lua.Value, error) {
			return call(ctx, labOf(args).Environment(), "cluster", nil)
		},
	})
	return lua.Class{Name: "lab", Doc: "A simulated cluster. Commands behave as on the command line, " +
		"but use a separate state folder and connect only to the lab.", Methods: methods}
}

func labOf(args []lua.Value) *labObject { return args[0].(*labObject) }

func faultClass() lua.Class {
	return lua.Class{Name: "fault", Doc: "A fault in a lab.", Methods: []lua.Func{
		{
			Name: "hits", Doc: "How many times the fault was triggered.", Returns: []lua.Param{{Name: "n", Type: "number", Doc: "the count"}},
			Example: `local f = lab {nodes = 1}:fault("power-off", {host = "pve1"}) expect.equal(f:hits(), 1)`,
			Call: func(_ context.Context, args []lua.Value) ([]lua.Value, error) {
				return []lua.Value{args[0].(*faultObject).Hits()}, nil
			},
		},
		{
			Name: "clear", Doc: "Clears the fault and reverts its effects where possible.", Errors: "the fault is already cleared",
			Example: `local f = lab {nodes = 1}:fault("disk-full", {host = "pve1"}) f:clear()`,
			Call: func(_ context.Context, args []lua.Value) ([]lua.Value, error) {
				return nil, args[0].(*faultObject).Clear()
			},
		},
	}}
}

func addFault(ctx context.Context, args []lua.Value) ([]lua.Value, error) {
	o := args[2].(map[string]lua.Value)
	f := Fault{Kind: args[1].(string), Host: o["host"].(string), Match: o["match"].(string), Phase: o["phase"].(string), Every: o["every"].(bool)}
	f.Package, _ = o["package"].(string)
	f.Chance, _ = o["chance"].(float64)
	f.After, _ = o["after"].(time.Duration)
	if o["value"] != nil {
		f.Value = Word(o["value"])
	}
	var err error
	if f.Nth, err = whole("nth", o["nth"], 0); err != nil {
		return nil, err
	}
	made, err := labOf(args).AddFault(ctx, f)
	if err != nil {
		return nil, err
	}
	return []lua.Value{&faultObject{made, f.Kind}}, nil
}

// Word writes a value as a word of a command line.
func Word(v lua.Value) string {
	switch v := v.(type) {
	case string:
		return v
	case []lua.Value, map[string]lua.Value:
		if text, err := json.Marshal(plain(v)); err == nil {
			return string(text)
		}
	}
	return show(v)
}

// assignments writes a table as the values of a flag that is given several times.
func assignments(flag string, t map[string]lua.Value) []string {
	var words []string
	for _, name := range slices.Sorted(maps.Keys(t)) {
		words = append(words, flag, fmt.Sprintf("%s=%s", name, Word(t[name])))
	}
	return words
}
