package scripts

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/calls"
	"github.com/pxrun/pxrun/internal/plan/sitecode"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// declaring are the limits of a file that says what it declares. That is little work, and done whenever a site is read.
var declaring = lua.Limits{Time: 5 * time.Second, Steps: 5_000_000}

// Scripted makes a module of a Lua file. It runs the file, without any host, for what it declares; its functions are called
// when a task is planned or performed. The list is all that is wrong with it; with warnings alone there is a module.
func Scripted(ctx context.Context, file module.Script) (module.Module, diag.List) {
	return ofSite.Module(ctx, file)
}

// Module implements library.Compiler.
func (o origin) Module(ctx context.Context, file module.Script) (module.Module, diag.List) {
	libraries := readLibraries(o.folderOf(schema.Path(file.Path)), file.Uses)
	script, problems := lua.New(requirable{libraries}).Compile(file.Path, file.Text)
	if problems.HasErrors() {
		return nil, problems
	}
	api := lua.Declare(lua.Environment{})
	values, err := script.Declared(ctx, lua.Call{Limits: declaring, API: api})
	r := &reader{file: file, lineOf: lua.LinesOf(file.Text), values: values}
	if err != nil {
		r.failed(err)
		return nil, r.wrong
	}
	m := &scripted{origin: o, file: file, script: script, declared: r.declaration()}
	if len(r.wrong) == 0 { // what follows from a mistake would only hide it
		m.args, m.outputs = r.body(m.declared.Args, "args"), r.outputs(m.declared.Outputs)
	}
	if len(r.wrong) > 0 {
		return nil, diag.Sort(r.wrong)
	}
	misplaced := calls.Check(script.Uses(), calls.Place{Kind: calls.Module, HTTP: m.declared.HTTP})
	return m, append(script.UnsetGlobals(api), misplaced...)
}

// scripted is a module that a Lua file declares.
type scripted struct {
	origin        origin
	file          module.Script
	declared      declaration
	script        *lua.Script
	args, outputs *schema.Body
}

func (m *scripted) Spec() module.Spec {
	s := module.Spec{Name: m.file.Module, Summary: m.declared.Summary, Doc: m.declared.Doc, Risk: module.Risk(m.declared.Risk)}
	if m.declared.Scope == "cluster" {
		s.Scope = module.PerCluster
	}
	return s
}

func (m *scripted) Args() *schema.Body                       { return m.args }
func (m *scripted) Outputs() *schema.Body                    { return m.outputs }
func (m *scripted) NewArgs() any                             { return m.args.New() }
func (m *scripted) Probes(module.Target, any) []module.Probe { return nil }

// Footprint implements traits.Footprinter. The site's own code may read and change anything.
func (m *scripted) Footprint() traits.Footprint {
	return traits.Footprint{Reads: traits.Anything, Writes: traits.Anything}
}

// Plan asks the file's plan what is to be changed.
func (m *scripted) Plan(ctx context.Context, t module.Target, args any) ([]module.Change, error) {
	if m.skipped(ctx, t) {
		return nil, nil // Read marks the task as unknown
	}
	values, err := m.call(ctx, t, "plan", args, nil)
	if err != nil {
		if why := waits(t, err); why != "" && ctx.Err() == nil {
			return m.later(t, why), nil
		}
		return nil, err
	}
	return m.changes(t, args, values)
}

func (m *scripted) skipped(ctx context.Context, t module.Target) bool {
	return sitecode.Skip(ctx, "task "+t.Task()+": the Lua module "+m.file.Module)
}

// waits is why an error of a plan is none yet: an earlier task is still going to change the host that it looks at.
func waits(t module.Target, err error) string {
	if later, ok := errors.AsType[*sendsLaterError](err); ok {
		return later.Error()
	}
	_, careless := errors.AsType[*transport.ReadOnlyError](err)
	_, away := errors.AsType[*transport.UnreachableError](err)
	_, runaway := errors.AsType[*lua.LimitError](err)
	if earlier, found := planned(t).First(); found && !careless && !away && !runaway {
		return fmt.Sprintf("an earlier task will %s; the module currently reports: %s", earlier, err)
	}
	return ""
}

// planned are the changes that earlier tasks are going to make on the hosts of this one.
func planned(t module.Target) forecast.Earlier {
	var hosts []string
	for _, h := range t.Hosts() {
		hosts = append(hosts, h.Name)
	}
	return forecast.Of(t).On(hosts...)
}

// Read asks the file's read for the outputs.
func (m *scripted) Read(ctx context.Context, t module.Target, args any) (any, error) {
	if m.skipped(ctx, t) {
		return nil, sitecode.ErrSkipped
	}
	outputs := m.outputs.New()
	if m.declared.Read == nil {
		return outputs, nil
	}
	values, err := m.call(ctx, t, "read", args, nil)
	if err != nil {
		return nil, err
	}
	if len(values) == 0 && t.Outside().Incomplete() {
		return outputs, nil
	}
	table, ok := first(values).(map[string]lua.Value)
	if !ok {
		return nil, m.failed("read", "the function must return a table with the outputs")
	}
	for name, v := range table {
		if f, known := m.outputs.Field(name); known && strings.HasPrefix(f.Type, "list ") {
			table[name] = listed(v)
		}
		if o := m.declared.Outputs[name]; o.Type == "secret" || o.Of == "secret" {
			table[name] = concealed(table[name], t.Output().Secrets())
		}
	}
	if problems := m.outputs.DecodeStrictly("", expression(table), outputs); len(problems) > 0 {
		return nil, m.failed("read", problems[0].Detail)
	}
	return outputs, nil
}

// failed is an error about what a function returned.
func (m *scripted) failed(function, message string) error {
	return &lua.Error{File: m.file.Path, Line: lua.LinesOf(m.file.Text)(function), Message: function + ": " + message}
}

// call calls a function of the file with the task's host or hosts, its arguments and, if there is one, a change. Only apply
// gets hosts that can be changed.
func (m *scripted) call(ctx context.Context, t module.Target, function string, args any, change map[string]lua.Value) ([]lua.Value, error) {
	posts := &postGuard{planning: change == nil && !t.Performing()}
	may := access{origin: m.origin, http: m.declared.HTTP, changes: function == "apply", posts: posts}
	env := environment(own{t}, may)
	env.Secret = func(context.Context, string) (secret.String, error) {
		return secret.String{}, errors.New("a module gets its secrets as arguments: declare an argument of type \"secret\"")
	}
	byName := map[string]lua.Value{}
	for _, h := range env.Hosts {
		byName[h.Name()] = lua.HostValue(h)
	}
	var on []lua.Value
	for _, h := range t.Hosts() {
		on = append(on, byName[h.Name])
	}
	given := []lua.Value{on, m.arguments(args)}
	if m.declared.Scope == "host" {
		given[0] = first(on)
	}
	if change != nil {
		change = maps.Clone(change)
		change["host"] = byName[change["host"].(string)]
		given = append(given, change)
	}
	if function == "plan" {
		earlier := []lua.Value{}
		for p := range planned(t).All() {
			earlier = append(earlier, p.ForLua())
		}
		given = append(given, earlier)
	}
	result, err := m.script.Invoke(ctx, lua.Call{
		Limits: lua.Limits{Time: m.declared.Limit}, Seed: seed(t), API: lua.Declare(env), Print: func(line string) { t.Log(t.Host().Name, line) },
	}, function, given...)
	switch {
	case posts.refused.Load() != nil:
		return nil, fmt.Errorf("%s: %s: %w", m.file.Path, function, posts.refused.Load())
	case err != nil:
		return nil, err
	case result.Verdict == nil:
		return result.Values, nil
	case result.Verdict.Outcome == lua.Fail:
		return nil, &module.Refusal{Host: t.Host().Name, Gate: "the task " + t.Task(), Saw: result.Verdict.Reading, Look: "read " + m.file.Path}
	}
	return nil, m.failed(function, "pass() and retry() are only for gates: return a value, or use wait(…)")
}

// seed makes math.random the same in the same run.
func seed(t module.Target) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(t.Run()))
	return h.Sum64()
}

func first(values []lua.Value) lua.Value {
	if len(values) == 0 {
		return nil
	}
	return values[0]
}

// own lets a task change its own hosts, and look at all others.
type own struct{ module.Target }

// Conn returns the connection to any host.
func (o own) Conn(ctx context.Context, host string) (transport.Conn, error) {
	conn, err := o.Target.Conn(ctx, host)
	if err != nil || o.Selected(host) && slices.ContainsFunc(o.Hosts(), func(h inventory.Host) bool { return h.Name == host }) {
		return conn, err
	}
	return transport.ReadOnly(conn), nil
}
