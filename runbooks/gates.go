package runbooks

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/zclconf/go-cty/cty"
)

// The modules whose arguments the blocks around a task take.
const (
	gateModule = "gate" // check, and gate blocks
	hookModule = "lua"  // before and after
)

// hookSchema is what a check, before or after block of a task has beside the arguments of its module.
var hookSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "timeout"}}}

// around builds what the check, before and after blocks of a task do around its changes.
func (bu *builder) around(t *engine.Task, blocks hcl.Blocks, when condition, sc scope, p position) {
	first := map[string]hcl.Range{}
	for _, b := range blocks {
		if b.Type == "retry" {
			continue
		}
		name := b.Type
		if len(b.Labels) > 0 {
			name += fmt.Sprintf(" %q", b.Labels[0])
		}
		if at, twice := first[name]; twice {
			bu.l.report(diag.Error("Duplicate "+b.Type+" block", fmt.Sprintf("The task already has the block %s at %s.", name, place(at)), b.DefRange))
			continue
		}
		first[name] = b.DefRange
		h := bu.hook(t, b, name, when, sc, p)
		switch {
		case h == nil:
		case b.Type == "before":
			t.Before = h
		case b.Type == "after":
			t.After = h
		default:
			t.Checks = append(t.Checks, h)
		}
	}
}

func (bu *builder) hook(t *engine.Task, b *hcl.Block, name string, when condition, sc scope, p position) *engine.Hook {
	block := inPlaceOf(b, scripted[b.Type], t.Name)
	m, ok := bu.module(block)
	if !ok {
		return nil
	}
	content, rest, diags := b.Body.PartialContent(hookSchema)
	bu.l.report(diags)
	args := bu.arguments(&engine.Task{Name: t.Name, Module: m}, block, rest, sc, p)
	h := &engine.Hook{Name: name, Module: m, Args: args.evaluate}
	bu.attributes(content).duration("timeout", &h.Timeout)
	t.NeedsFacts = t.NeedsFacts || args.uses.facts
	bu.checks = append(bu.checks, func() { bu.dryRun(t, args, when) })
	return h
}

// inPlaceOf is the task that a check, before, after or gate block stands for, with what was written in the block.
func inPlaceOf(b *hcl.Block, kind, name string) *hcl.Block {
	task := *b
	task.Type, task.Labels, task.LabelRanges = "task", []string{kind, name}, []hcl.Range{b.TypeRange, b.TypeRange}
	if len(b.LabelRanges) > 0 {
		task.LabelRanges[1] = b.LabelRanges[0]
	}
	return &task
}

// bound builds the tasks by which a rolling block asks the gate blocks: before the work on a host, and after it. steps are the
// block's own. A gate guards the way out of service, so a block that only returns nodes asks none. A node that does not return
// in the block is not checked afterwards.
func (bu *builder) bound(r *engine.Rolling, steps []engine.Step, in inheritedSettings) (before, between []engine.Step) {
	var role sitegate.Role
	for _, t := range tasksIn(steps...) {
		role |= sitegate.RoleOf(t.Module.NewArgs())
	}
	if bu.cluster == nil || role == sitegate.Returns {
		return nil, nil
	}
	for _, name := range bu.l.decls.gates.order {
		at := position{rolling: r, hook: true, inherited: in}
		build := func(label string) []engine.Step {
			t := bu.gateTask(name, label, at, bu.cluster)
			if t == nil {
				return nil
			}
			t.Before = nil // The scripts run around the drain and the return to service.
			t.After = nil
			return []engine.Step{t}
		}
		before = append(before, build(r.Name+"/"+name)...)
		if role != sitegate.Leaves {
			between = append(between, build(r.Name+"/"+name+"/again")...)
		}
	}
	return before, between
}

// gateTask builds a task for the named gate block, which sees nothing of the runbook but its cluster.
func (bu *builder) gateTask(name, label string, p position, cluster *clusterDecl) *engine.Task {
	b := inPlaceOf(bu.l.decls.gates.byName[name], gateModule, label)
	own := *bu
	own.cluster = cluster
	own.env, own.args = bu.l.newEnvironment(b.DefRange.Filename, cluster), nil
	own.hosts, own.hostsOwner, own.defaultHosts = nil, nil, nil
	own.inGate = true
	t := own.task(b, p, cty.NilVal)
	bu.checks = own.checks
	if t != nil {
		t.Gate = name
	}
	return t
}

// gated gives the gate blocks to a task that takes nodes out of service or returns them, or that asks the gates itself.
func (bu *builder) gated(t *engine.Task, p position) {
	args := t.Module.NewArgs()
	_, isGuarded := args.(sitegate.Guarded)
	_, stops := args.(module.Urgency)
	_, drains := t.Module.(module.Roller)
	if !isGuarded && !stops && !drains {
		return
	}
	cluster := bu.cluster
	if cluster == nil && isGuarded { // A runbook for hosts can reboot nodes too.
		hosts := slices.Concat(hostsBeforeRun(t.Hosts), bu.hostsAt(p), t.DelegatesOf(""))
		cluster = bu.l.skeleton.clusterBy[cmp.Or(bu.l.clustersOf(hosts)...)]
	}
	t.Gates = bu.gateTasks(t.Path, cluster)
}

// gateTasks builds the gate blocks for the task of a path.
func (bu *builder) gateTasks(path string, cluster *clusterDecl) (gates []*engine.Task) {
	if cluster == nil || bu.l.opts.WithoutGates {
		return nil
	}
	for _, name := range bu.l.decls.gates.order {
		gate := bu.gateTask(name, name, position{hook: true}, cluster)
		if gate == nil {
			continue
		}
		gate.Path, gate.Label = path, name
		// An undo of the gate's scripts has the same origin in all runbooks.
		gate.Declared = sitegate.Runbook + "/gates/" + name
		for _, script := range lists.Without([]*engine.Hook{gate.Before, gate.After}, nil) {
			script.Name = fmt.Sprintf("%q script of gate %q", script.Name, name)
			shareArguments(gate, script)
		}
		gates = append(gates, gate)
	}
	return gates
}

// shareArguments offers a gate's arguments to its before or after script.
func shareArguments(gate *engine.Task, script *engine.Hook) {
	evaluate := script.Args
	script.Args = func(s engine.Scope) (any, *engine.Unknown, diag.List) {
		args, unknown, problems := evaluate(s)
		if own, ok := args.(sitegate.Script); ok {
			ofGate, _, _ := gate.Args(s) // The gate reports its own problems.
			args = own.InGate(ofGate)
		}
		return args, unknown, problems
	}
}

// checkGates reports gate blocks that nothing could ever ask. Their arguments are checked where a rolling block uses them.
func (l *loader) checkGates() {
	for _, name := range l.decls.gates.order {
		b := l.decls.gates.byName[name]
		if len(l.skeleton.clusters) == 0 {
			l.report(diag.Error("Gate without a cluster", "A gate block applies to the nodes of a cluster, but the site declares no cluster.", b.DefRange))
		}
	}
}
