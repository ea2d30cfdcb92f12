package scripts

import (
	"context"
	_ "embed"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/plan/tryout"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

//go:embed lua.md
var luaDoc string

type luaArgs struct {
	Script  schema.Path              `hcl:"script" doc:"The Lua file, relative to the HCL file's folder."`
	Args    map[string]string        `hcl:"args,optional" doc:"Values for the script's table \"args\"."`
	HTTP    bool                     `hcl:"http,optional" doc:"Allow HTTP requests from pxrun's machine."`
	Secrets map[string]secret.String `hcl:"secrets,optional" doc:"Secrets that the script can read with secret(name)."`

	origin origin `hcl:"-"`
}

// Traits implements traits.Declarer.
func (luaArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Files, Rank: 8, Effects: forecast.Opaque}
}

// Footprint implements traits.Footprinter.
func (luaArgs) Footprint() traits.Footprint { return traits.Footprint{Writes: traits.Anything} }

// InGate implements sitegate.Script. If both scripts are built in, this one also gets the gate's arguments.
func (a luaArgs) InGate(gate any) any {
	if given, ok := gate.(*gateArgs); ok && isBuiltIn(given.Script) && isBuiltIn(a.Script) {
		own := a.Args
		a.Args = map[string]string{}
		maps.Copy(a.Args, given.Args)
		maps.Copy(a.Args, own)
	}
	return &a
}

// Validate checks what a built-in script is asked for.
func (a luaArgs) Validate() error { return checkBuiltIn(a.Script, a.Args) }

// CheckScripts reads the script and what it can require.
func (a luaArgs) CheckScripts(uses func(path string, text []byte)) *schema.Error {
	return a.origin.checkOwn(a.Script, uses)
}

// ScriptWarnings are the likely mistakes in the script.
func (a luaArgs) ScriptWarnings() []*schema.Error {
	return a.origin.unsetGlobals(a.Script, "args", "self", "guests")
}

func newLua() module.Module {
	return module.Define(module.Spec{
		Name: "lua", Summary: "Run a Lua script that may change hosts", Doc: luaDoc,
	}, module.Funcs[luaArgs, struct{}]{Plan: planLua})
}

// planLua reads the script and does not run it: what it would do, nobody knows beforehand.
func planLua(ctx context.Context, t module.Target, a luaArgs) ([]module.Change, error) {
	script, err := a.origin.compile(a.Script)
	if err != nil {
		return nil, err
	}
	if kube := a.Args["host"]; a.Script == schema.BuiltIn+"kubernetes_drain" && kube != "" && !t.Selected(kube) {
		return nil, excludedHost(t, kube)
	}
	if answer := tryout.Of(ctx); answer != nil {
		*answer = a.try(ctx, t, script)
		return nil, nil
	}
	host := t.Host().Name
	return []module.Change{{
		ID: host + "/script", Host: host, Action: module.Run, Summary: "run " + filepath.Base(string(a.Script)), Imperative: true,
		Shown:  maySend(a.HTTP, "run "+filepath.Base(string(a.Script))),
		Impact: module.Impact{Opaque: true},
		Apply: func(ctx context.Context, t module.Target) error {
			again := func(ctx context.Context) error { return a.run(ctx, t, script, renewing{}) }
			return a.run(ctx, t, script, taskUndos{t, again})
		},
	}}, nil
}

// lastingScript bounds a script whose task has a timeout, which ends it before.
const lastingScript = 24 * time.Hour

func (a luaArgs) access(undos lua.Undos) access {
	return access{origin: a.origin, secrets: a.Secrets, http: a.HTTP, changes: true, undos: undos}
}

func (a luaArgs) call(ctx context.Context, t module.Target, undos lua.Undos) lua.Call {
	var limit time.Duration
	if _, bounded := ctx.Deadline(); bounded || isBuiltIn(a.Script) { // A built-in script limits its own waits.
		limit = lastingScript
	}
	return newCall(t, a.access(undos), a.Args, limit)
}

func (a luaArgs) run(ctx context.Context, t module.Target, script *lua.Script, undos lua.Undos) error {
	call := a.call(ctx, t, undos)
	if ids := strings.Fields(sitegate.GuestsOf(ctx)); len(ids) > 0 {
		c := environment(t, a.access(undos)).Cluster.(*cluster)
		guests, err := c.guests(ctx)
		if err != nil {
			return err
		}
		call.Globals["guests"] = c.values(lists.Filter(guests, func(g guest.Guest) bool { return slices.Contains(ids, g.SID()) }))
	}
	result, err := script.Run(ctx, call)
	switch {
	case err != nil:
		return err
	case result.Verdict == nil || result.Verdict.Outcome == lua.Pass:
		return nil
	case result.Verdict.Outcome == lua.Retry:
		return errRetryOutsideGate(result.Verdict)
	default:
		return errors.New("the script failed: " + result.Verdict.Reading)
	}
}

func errRetryOutsideGate(v *lua.Verdict) error {
	return errors.New("retry() is only for gates; use wait(…) in other scripts. Reason given: " + v.Reading)
}

// newCall is a call of a task's script: self is the host, args what the task hands over. No limit is the usual one.
func newCall(t module.Target, may access, args map[string]string, limit time.Duration) lua.Call {
	env, host := environment(t, may), t.Host().Name
	arguments := map[string]lua.Value{}
	for name, text := range args {
		arguments[name] = text
	}
	c := lua.Call{
		Limits: lua.Limits{Time: limit}, Seed: seed(t), API: lua.Declare(env), Globals: map[string]lua.Value{"args": arguments},
		Print: func(line string) { t.Log(host, line) },
	}
	for _, h := range env.Hosts {
		if h.Name() == host {
			c.Globals["self"] = lua.HostValue(h)
		}
	}
	return c
}

// Works implements claim.Imperative.
func (luaArgs) Works() {}
