package scripts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/undo"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/lua"
)

// taskUndos keep the undos of a task's or hook's script.
type taskUndos struct {
	t module.Target
	// again runs the script once more.
	again func(context.Context) error
}

// Register implements lua.Undos.
func (k taskUndos) Register(ctx context.Context, u lua.Undo) error {
	request, err := undoRequest(k.t, u)
	if err != nil {
		return err
	}
	if u.Renew > 0 {
		request.Renew, request.Every = k.again, u.Renew
	}
	return k.t.Undos().RegisterUndo(ctx, request)
}

// Drop implements lua.Undos.
func (k taskUndos) Drop(ctx context.Context, id string) error { return k.t.Undos().DropUndo(ctx, id) }

// Update implements undo.Recorder.
func (k taskUndos) Update(ctx context.Context, id, record string) error {
	return k.t.Undos().UpdateUndo(ctx, id, record)
}

// IsSecret implements undo.Recorder.
func (k taskUndos) IsSecret(text string) bool {
	secrets := k.t.Output().Secrets()
	return secrets != nil && secrets.Redact(text) != text
}

// SaveText implements undo.Recorder.
func (k taskUndos) SaveText(name, text string) error { return k.t.Undos().SaveUndoText(name, text) }

// HasProtectedFile implements undo.Recorder.
func (k taskUndos) HasProtectedFile(ctx context.Context, host string, paths []string) bool {
	// No file of /etc/pve is readable by everyone, but its secrets are in priv/ and in key files.
	paths = lists.Filter(paths, func(p string) bool {
		return !strings.HasPrefix(p, "/etc/pve/") || strings.Contains(p, "/priv/") || strings.HasSuffix(p, ".key")
	})
	if len(paths) == 0 {
		return false
	}
	conn, err := looking(k.t)(ctx, host)
	if err != nil {
		return true
	}
	argv := append([]string{"stat", "-L", "-c", "%A", "--"}, paths...)
	result, err := conn.Run(ctx, transport.Command{Argv: argv, Timeout: time.Minute})
	if err != nil || result.Exit != 0 {
		return true
	}
	const othersRead = len("-rwxrwx")
	return slices.ContainsFunc(strings.Fields(string(result.Stdout)), func(mode string) bool {
		return len(mode) <= othersRead || mode[othersRead] != 'r'
	})
}

// Warn implements undo.Recorder.
func (k taskUndos) Warn(text string) { k.t.Warn("", text) }

// renewing are the undos of a script that runs again to renew its change: the first time has registered them.
type renewing struct{}

func (renewing) Register(context.Context, lua.Undo) error { return nil }
func (renewing) Drop(context.Context, string) error       { return nil }

// runbookUndos keep the undos of a runbook's own script. Each is a task, so that it is shown and approved: it may be
// paid when nobody can be asked.
type runbookUndos struct {
	taskUndos
	hands Hands
}

// Register implements lua.Undos.
func (k runbookUndos) Register(ctx context.Context, u lua.Undo) error {
	if u.Renew > 0 {
		return errors.New("\"renew\" is only available in lua tasks and hooks. In a runbook script, it would run the whole runbook again")
	}
	request, err := undoRequest(k.t, u)
	if err != nil {
		return err
	}
	request.OfRunbook = true
	host := cmp.Or(u.Host, firstHost(k.t))
	if host == "" {
		return errors.New("the run has no host on which to record the undo")
	}
	change := module.Change{
		ID: host + "/undo", Host: host, Action: module.Run, Imperative: true, Summary: "register the undo: " + request.Summary,
		Shown: whole("register the undo: run ", u.Command),
		Apply: func(ctx context.Context, t module.Target) error { return t.Undos().RegisterUndo(ctx, request) },
	}
	_, err = k.hands.Perform(ctx, host, "undo", module.Define(undoSpec, module.Funcs[struct{}, struct{}]{
		Plan: func(context.Context, module.Target, struct{}) ([]module.Change, error) {
			return []module.Change{change}, nil
		},
	}))
	return err
}

var undoSpec = module.Spec{Name: "undo", Summary: "Register an undo of a script", MayBeAway: true}

// firstHost is the host under which the function of a runbook is listed: a node of its cluster, if the run has one.
func firstHost(t module.Target) string {
	var names []string
	if c := t.Cluster(); c != nil {
		names = slices.Clone(c.Nodes)
	}
	for _, h := range t.Site().Hosts {
		names = append(names, h.Name)
	}
	return lists.First(names, t.Selected)
}

// undoRequest is an undo as it goes on record.
func undoRequest(t module.Target, u lua.Undo) (undo.Request, error) {
	r := undo.Request{Origin: undo.Origin{Key: u.ID, Always: u.Always, Steps: u.Steps}}
	if u.Function == "" {
		if !t.Selected(u.Host) {
			return r, excludedHost(t, u.Host)
		}
		r.Origin.Kind, r.On = undo.Command, u.Host
		r.Command = transport.Command{Script: u.Command.Script, Argv: u.Command.Argv, Timeout: u.Command.Timeout}
		r.Summary = fmt.Sprintf("run %s on %s", OneLine(u.Command), u.Host)
	} else {
		r.Origin.Kind, r.Origin.Function, r.Origin.Values = undo.Function, u.Function, u.Values
		r.Origin.Record = u.Record
		r.Origin.Limit = limitOf(t)
		r.Summary = u.Function + listedValues(u.Values)
	}
	recorded := strings.Join(slices.Concat([]string{r.Summary, r.Command.Script, u.Record}, r.Command.Argv, u.Steps), "\n")
	if secrets := t.Output().Secrets(); secrets != nil && secrets.RedactCommand(recorded) != recorded {
		return r, errors.New("the undo contains a secret, which must not be recorded: call secret(…) inside the function that you pass to undo.define")
	}
	return r, nil
}

// limitOf lists the hosts that --limit selects; nil if it leaves none out.
func limitOf(t module.Target) (selected []string) {
	for _, h := range t.Site().Hosts {
		if t.Selected(h.Name) {
			selected = append(selected, h.Name)
		}
	}
	if len(selected) == len(t.Site().Hosts) {
		return nil
	}
	return selected
}

func listedValues(values map[string]lua.Value) string {
	if len(values) == 0 {
		return ""
	}
	pairs := lists.Map(slices.Sorted(maps.Keys(values)), func(name string) string {
		return name + "=" + lua.Show(values[name])
	})
	return " (" + strings.Join(pairs, ", ") + ")"
}

// expiringScript is the built-in script whose change ends by itself, so that a failure of its undo need not fail the run.
const expiringScript = "pxrun:alertmanager_silence"

// PayUndo calls a function of the task's script, with the task's arguments, secrets and permissions.
func (a luaArgs) PayUndo(ctx context.Context, t module.Target, o undo.Origin) error {
	script, err := a.origin.compile(a.Script)
	if err != nil {
		return err
	}
	err = callUndo(ctx, t, script, a.call(ctx, t, nil), o)
	if err != nil && a.Script == expiringScript {
		t.Warn(o.Host, "the silence was not removed, and will expire by itself: "+err.Error())
		return nil
	}
	return err
}

// Body is the script of a runbook, as far as its undos need it.
type Body struct {
	Script  *lua.Script
	Globals map[string]lua.Value
	HTTP    bool
	Own     func(lua.Host) bool
	Secret  func(ctx context.Context, name string) (secret.String, error)
	// Library is the folder of the library that the script belongs to, or "".
	Library string
}

// PayUndo calls a function of the script. Like that of a task it acts directly: it was approved when it was registered.
func (b Body) PayUndo(ctx context.Context, t module.Target, o undo.Origin) error {
	env := environment(t, access{origin: origin(b.Library), http: b.HTTP, changes: true})
	env.Secret, env.Own = b.Secret, b.Own
	if o.Limit != nil {
		excluded := func(h lua.Host) bool { return !slices.Contains(o.Limit, h.Name()) }
		env.Excluded = lists.Filter(env.Hosts, excluded)
		env.Hosts = slices.DeleteFunc(slices.Clone(env.Hosts), excluded)
		if c, ok := env.Cluster.(*cluster); ok {
			c.hosts = env.Hosts
		}
	}
	call := lua.Call{Seed: seed(t), API: lua.Declare(env), Globals: b.Globals, Print: func(line string) { t.Log(o.Host, line) }}
	return callUndo(ctx, t, b.Script, call, o)
}

func callUndo(ctx context.Context, t module.Target, script *lua.Script, call lua.Call, o undo.Origin) error {
	ctx = context.WithValue(ctx, undoingKey{}, true)
	named := textsIn(call.Globals)
	for _, v := range t.Site().Vars {
		named = append(named, textsIn(value(secret.Spread(v)))...)
	}
	for _, h := range t.Site().Hosts {
		named = append(named, h.Name, h.Address)
		for _, v := range h.Vars {
			named = append(named, textsIn(value(v))...)
		}
	}
	inputs := undo.InputsOf(ctx)
	inputs.Origin = o
	keeper, _ := t.Site().Host(o.Host)
	for _, h := range t.Site().Hosts {
		if h.Name == keeper.Name || (h.Cluster != "" && h.Cluster == keeper.Cluster) {
			inputs.Keepers = append(inputs.Keepers, h.Name)
		}
	}
	return script.Undo(inputs.In(ctx), call, o.Function, o.Values, named)
}

// textsIn are the strings of a value, at any depth.
func textsIn(v lua.Value) (texts []string) {
	switch v := v.(type) {
	case string:
		return []string{v}
	case lua.Table:
		return append(textsIn(v.List), textsIn(v.Named)...)
	case map[string]lua.Value:
		return textsIn(slices.Collect(maps.Values(v)))
	case []lua.Value:
		for _, item := range v {
			texts = append(texts, textsIn(item)...)
		}
	}
	return texts
}
