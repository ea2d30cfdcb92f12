package engine_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

// The modules in this file stand for file, command, assert and drain. They work on the keys of a world, and declare
// footprints as the real ones do.

// putArgs give a key a value. The empty value deletes it, and "invalid" is rejected before anything is changed.
type putArgs struct {
	Key        string `hcl:"key" doc:"The key."`
	Value      string `hcl:"value" doc:"The value."`
	Needs      string `hcl:"needs,optional" doc:"A key that must exist."`
	Ensure     string `hcl:"ensure,optional" doc:"With absent, the key is deleted."`
	Purges     string `hcl:"purges,optional" doc:"Another key, which is deleted if it exists."`
	SingleTask bool   `hcl:"sole,optional" doc:"No other task may give the key another value."`
}

func (a putArgs) Footprint() traits.Footprint {
	paths := []string{"/" + a.Key}
	f := traits.Footprint{Reads: traits.System, ReadPaths: paths, Writes: traits.Listed, WritePaths: paths}
	if a.Key != "" && a.Value == "" {
		f.Deletion = "delete " + a.Key
	}
	return f
}

// execArgs are a raw command that sets a key and prints the value. With unless it has a guard.
type execArgs struct {
	Key    string      `hcl:"key" doc:"The key."`
	Value  string      `hcl:"value,optional" doc:"The value." default:"1"`
	Unless string      `hcl:"unless,optional" doc:"Nothing is run if this key exists."`
	Source schema.Path `hcl:"source,optional" doc:"A local script."`
}

func (a execArgs) Footprint() traits.Footprint {
	f := traits.Footprint{Writes: traits.Anything, IsCommand: true, GuardShowsResult: a.Unless != ""}
	if a.Unless != "" {
		f.Reads = traits.Anything
	}
	return f
}

// getArgs read a key, of the task's host or of another one. They fail if it is missing.
type getArgs struct {
	Key  string `hcl:"key" doc:"The key."`
	From string `hcl:"from,optional" doc:"The host that has the key."`
}

func (a getArgs) Footprint() traits.Footprint {
	return traits.Footprint{Reads: traits.Anything, Volatile: a.Key == "clock"}
}

// installArgs stand for those of package, service and account.
type installArgs struct {
	Value string `hcl:"value" doc:"The value."`
}

func (installArgs) Footprint() traits.Footprint {
	return traits.Footprint{Reads: traits.System, Writes: traits.System}
}

type checkArgs struct {
	That bool `hcl:"that" doc:"What must be true."`
}

func (checkArgs) Footprint() traits.Footprint { return traits.Footprint{} }

// serveArgs set the key "drained", as a drain and a release do.
type serveArgs struct {
	Value string `hcl:"value" doc:"The value."`
}

func getKey(ctx context.Context, t module.Target, key string) (string, error) {
	c, err := t.Conn(ctx, t.Host().Name)
	if err != nil {
		return "", err
	}
	r, err := c.Run(ctx, read(key))
	return r.Out(), err
}

func setKey(t module.Target, key, value string, action module.Action) module.Change {
	host := t.Host().Name
	return module.Change{
		ID: host + "/" + key, Host: host, Summary: string(action) + " " + strings.TrimSuffix(key+"="+value, "="), Action: action,
		Apply: func(ctx context.Context, t module.Target) error {
			if value == "invalid" {
				return module.Untouched(errors.New("the value is rejected"))
			}
			return kv{Value: value}.apply(ctx, t, host, key)
		},
	}
}

func planPut(ctx context.Context, t module.Target, a putArgs) (changes []module.Change, err error) {
	values := map[string]string{}
	for _, key := range []string{a.Key, a.Needs, a.Purges, "rejected"} {
		if values[key], err = getKey(ctx, t, key); err != nil {
			return nil, err
		}
	}
	if a.SingleTask {
		object := module.ClaimOnHost(t, a.Key)
		object.SingleTask = true
		object.Set("value", a.Value)
	}
	switch have := values[a.Key]; {
	case a.Needs != "" && values[a.Needs] == "":
		return nil, fmt.Errorf("there is no %s", a.Needs)
	case have == a.Value:
	case values["rejected"] == a.Key:
		t.Upgrade().NoteRolledBack(t.Host().Name)
	case a.Value == "":
		changes = append(changes, setKey(t, a.Key, "", module.Delete))
	case have == "":
		changes = append(changes, setKey(t, a.Key, a.Value, module.Create))
	default:
		changes = append(changes, setKey(t, a.Key, a.Value, module.Update))
	}
	if values[a.Purges] != "" {
		changes = append(changes, setKey(t, a.Purges, "", module.Delete))
	}
	return changes, nil
}

// planObject stands for the modules of Proxmox VE, which declare no footprint.
func planObject(ctx context.Context, t module.Target, a serveArgs) ([]module.Change, error) {
	return planPut(ctx, t, putArgs{Key: "object", Value: a.Value})
}

func planExec(ctx context.Context, t module.Target, a execArgs) ([]module.Change, error) {
	if done, err := getKey(ctx, t, a.Unless); err != nil || done != "" {
		return nil, err
	}
	c := setKey(t, a.Key, a.Value, module.Run)
	c.Imperative = true
	c.Impact.Opaque = true
	set := c.Apply
	c.Apply = func(ctx context.Context, t module.Target) error {
		t.Output().KeepOutputs(kvOut{Value: a.Value})
		return set(ctx, t)
	}
	return []module.Change{c}, nil
}

func (w *world) modules() module.Registry {
	nothing := func(context.Context, module.Target, getArgs) ([]module.Change, error) { return nil, nil }
	return module.NewRegistry(
		module.Define(module.Spec{Name: "put"}, module.Funcs[putArgs, struct{}]{Plan: planPut}),
		module.Define(module.Spec{Name: "file"}, module.Funcs[putArgs, kvOut]{
			Plan: planPut,
			Read: func(ctx context.Context, t module.Target, a putArgs) (kvOut, error) {
				value, err := getKey(ctx, t, a.Key)
				return kvOut{Value: value}, err
			},
		}),
		module.Define(module.Spec{Name: "exec"}, module.Funcs[execArgs, kvOut]{Plan: planExec}),
		module.Define(module.Spec{Name: "install"}, module.Funcs[installArgs, struct{}]{
			Plan: func(ctx context.Context, t module.Target, a installArgs) ([]module.Change, error) {
				return planPut(ctx, t, putArgs{Key: "installed", Value: a.Value})
			},
		}),
		module.Define(module.Spec{Name: "object"}, module.Funcs[serveArgs, struct{}]{Plan: planObject}),
		module.Define(module.Spec{Name: "shared", Scope: module.PerCluster}, module.Funcs[serveArgs, struct{}]{Plan: planObject}),
		module.Define(module.Spec{Name: "get"}, module.Funcs[getArgs, kvOut]{
			Plan: nothing,
			Read: func(ctx context.Context, t module.Target, a getArgs) (kvOut, error) {
				value, err := getKey(ctx, t, a.Key)
				if a.From != "" {
					value = w.machines[a.From].get(a.Key)
				}
				if err == nil && value == "" {
					err = fmt.Errorf("there is no %s", a.Key)
				}
				return kvOut{Value: value}, err
			},
		}),
		module.Define(module.Spec{Name: "check", Purpose: module.Check}, module.Funcs[checkArgs, struct{}]{
			Plan: func(_ context.Context, _ module.Target, a checkArgs) ([]module.Change, error) {
				if !a.That {
					return nil, &module.Refusal{Gate: "an assertion"}
				}
				return nil, nil
			},
		}),
		module.Define(module.Spec{Name: "serve", Serves: true, Purpose: module.Procedure}, module.Funcs[serveArgs, struct{}]{
			Plan: func(ctx context.Context, t module.Target, a serveArgs) ([]module.Change, error) {
				return planPut(ctx, t, putArgs{Key: "drained", Value: a.Value})
			},
		}),
	)
}

// site is three hosts with a runbook.
type site struct {
	*world
	t       *testing.T
	text    string
	outputs *memoryOutputs
	// journal has the events of all processes of the run.
	journal []event.Event
	// adjust, if set, edits the runbook whenever it is loaded.
	adjust func(*engine.Runbook)

	unattended bool
}

// siteOf takes the tasks, and after a line "---" other blocks. Each "HOSTS KEY=VALUE" in state is set beforehand.
func siteOf(t *testing.T, tasks string, state ...string) *site {
	t.Helper()
	s := &site{world: newWorld("a", "b", "c"), t: t, outputs: &memoryOutputs{}}
	steps, top, _ := strings.Cut(tasks, "\n---\n")
	s.text = top + `
host "a" { address = "192.0.2.1" }
host "b" { address = "192.0.2.2" }
host "c" { address = "192.0.2.3" }
runbook "site" {
hosts = ["a", "b", "c"]
` + strings.NewReplacer(" {{ ", " {\n", "; ", "\n", " }}", "\n}").Replace(steps) + "\n}\n"
	for _, m := range s.machines {
		m.noteFiles = map[string]string{}
	}
	for _, entry := range state {
		hosts, assignment, _ := strings.Cut(entry, " ")
		key, value, _ := strings.Cut(assignment, "=")
		for _, host := range hosts {
			s.machines[string(host)].put(key, value)
		}
	}
	return s
}

func (s *site) load() *engine.Runbook {
	s.t.Helper()
	file := filepath.Join(s.t.TempDir(), "site.hcl")
	require.NoError(s.t, os.WriteFile(file, []byte(s.text), 0o600))
	facts := cty.Object(map[string]cty.Type{"hostname": cty.String})
	doc, problems := runbooks.Load(context.WithoutCancel(s.t.Context()), []string{file}, runbooks.Options{Modules: s.modules(), Facts: facts})
	require.False(s.t, problems.HasErrors(), "%v", problems)
	rb, problems := doc.Runbook("site")
	require.False(s.t, problems.HasErrors(), "%v", problems)
	if s.adjust != nil {
		s.adjust(rb)
	}
	return rb
}

// siteProcess is one process of the site's run, with its plan.
type siteProcess struct {
	rig
	site *site
	rb   *engine.Runbook
	plan *engine.Plan
}

// start plans. If a process of the site has ended before, this one resumes it.
func (s *site) start(edit ...func(*engine.Config)) siteProcess {
	s.t.Helper()
	configure := func(cfg *engine.Config) {
		cfg.Outputs = s.outputs
		cfg.Unattended = s.unattended
		cfg.Facts.Gather = func(ctx context.Context, c transport.Conn) (cty.Value, error) {
			r, err := c.Run(ctx, read("hostname"))
			return cty.ObjectVal(map[string]cty.Value{"hostname": cty.StringVal(r.Out())}), err
		}
		if s.journal != nil {
			cfg.Past = new(event.Fold(s.journal))
			cfg.Replay = !cfg.Past.Ended
		}
	}
	p := siteProcess{rig: s.engine(s.t, append([]func(*engine.Config){configure}, edit...)...), site: s, rb: s.load()}
	p.plan, _ = p.Plan(s.t.Context(), p.rb)
	require.NotNil(s.t, p.plan)
	return p
}

func (p siteProcess) run() error {
	_, err := p.Apply(p.site.t.Context(), p.rb, p.plan)
	p.site.journal = append(p.site.journal, p.rec.events...)
	return err
}

// runUntil ends the process as a kill would, when it is about to begin a change with this summary on a host.
func (p siteProcess) runUntil(host, summary string) {
	p.site.t.Helper()
	var mu sync.Mutex
	written := slices.Clone(p.rec.events)
	dead := false
	p.rec.onEvent = func(e event.Event) error {
		mu.Lock()
		defer mu.Unlock()
		started, is := e.Body.(event.ChangeStarted)
		if dead = dead || (is && e.Host == host && started.Change.Summary == summary); dead {
			return errors.New("killed")
		}
		written = append(written, e)
		return nil
	}
	_, _ = p.Apply(p.site.t.Context(), p.rb, p.plan) // it fails with the journal
	require.True(p.site.t, dead, "the change was never begun")
	p.site.journal = append(p.site.journal, written...)
}

// lines are the entries of the plan that say anything: "task hosts: what (condition)".
func (p siteProcess) lines() (lines []string) {
	for _, t := range p.plan.Tasks {
		name := strings.TrimPrefix(t.Step, "site/")
		if t.Deferred != "" {
			lines = append(lines, name+": deferred")
		}
		hosts := map[string]string{}
		var order []string
		for _, h := range t.Hosts {
			if text := describe(h); text != "" {
				if hosts[text] == "" {
					order = append(order, text)
				}
				hosts[text] += h.Host
			}
		}
		for _, text := range order {
			lines = append(lines, name+" "+hosts[text]+": "+text)
		}
	}
	return lines
}

func describe(h engine.HostPlan) string {
	var parts []string
	for _, c := range h.Changes {
		parts = append(parts, c.Summary)
	}
	switch {
	case h.Error != "":
		return "error"
	case h.Deferred != "":
		return "deferred"
	case h.Condition != "":
		parts = append(parts, "("+h.Condition+")")
	case strings.HasPrefix(h.Skipped, "done before"):
		return "done before"
	}
	return strings.Join(parts, " ")
}

func (p siteProcess) warnings() (texts []string) {
	for _, w := range bodies[event.Warning](p.rec) {
		texts = append(texts, w.Text)
	}
	return texts
}

// values lists a key on a, b and c.
func (s *site) values(key string) string {
	return s.machines["a"].get(key) + "," + s.machines["b"].get(key) + "," + s.machines["c"].get(key)
}

// writers lists the host of each write of a key, sorted.
func (s *site) writers(key string) string {
	var hosts []string
	for _, line := range s.notes() {
		if words := strings.Fields(line); strings.HasPrefix(words[2], key+"=") {
			hosts = append(hosts, words[1])
		}
	}
	slices.Sort(hosts)
	return strings.Join(hosts, "")
}

// failOn makes every write of a key fail on a host. The empty key ends that.
func (s *site) failOn(host, failing string) {
	m := s.machines[host]
	m.onSet = func(_ context.Context, key, value string) error {
		if key == failing {
			return errors.New("it broke")
		}
		m.put(key, value)
		return nil
	}
}

type memoryOutputs struct{ sync.Map }

func (m *memoryOutputs) SaveOutputs(key string, data []byte) error {
	m.Store(key, data)
	return nil
}

func (m *memoryOutputs) LoadOutputs(key string) ([]byte, bool) {
	value, _ := m.Load(key)
	data, ok := value.([]byte)
	return data, ok
}
