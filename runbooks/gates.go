package runbooks

import (
	"fmt"
	"maps"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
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

// bound builds what the gate blocks of the files ask in a rolling block: before a host is begun, and before another one is. They
// are about guests, so a runbook without a cluster has none.
func (bu *builder) bound(r *engine.Rolling, in inheritedSettings) (before, between []engine.Step) {
	if bu.cluster == nil {
		return nil, nil
	}
	for _, name := range bu.l.decls.gates.order {
		b := bu.l.decls.gates.byName[name]
		own := bu.forGate(b)
		at := position{rolling: r, hook: true, inherited: in}
		if t := own.task(inPlaceOf(b, gateModule, r.Name+"/"+name), at, cty.NilVal); t != nil {
			before = append(before, t)
		}
		again := inPlaceOf(b, gateModule, r.Name+"/"+name+"/again")
		again.Body = withTrue(b.Body, "anywhere")
		if t := own.task(again, at, cty.NilVal); t != nil {
			between = append(between, t)
		}
		bu.checks = own.checks
	}
	return before, between
}

// forGate is a builder for a gate block, which sees nothing of the runbook but its cluster.
func (bu *builder) forGate(b *hcl.Block) *builder {
	own := *bu
	own.env, own.args = bu.l.newEnvironment(b.DefRange.Filename, bu.cluster), nil
	own.hosts, own.hostsOwner, own.defaultHosts = nil, nil, nil
	own.inGate = true
	return &own
}

// gated gives the gate blocks to a task that stops a whole cluster, that says it asks them, or that drains a node for which
// no rolling block asks them.
func (bu *builder) gated(t *engine.Task, p position) {
	args := t.Module.NewArgs()
	_, asks := args.(interface{ AsksGates() })
	_, stops := args.(module.Urgency)
	_, drains := t.Module.(module.Roller)
	inItsTurn := p.rolling != nil && t.DelegateTo == "" && len(t.Delegates) == 0
	if asks || stops || (drains && !inItsTurn) {
		t.Gates = bu.gateTasks(t.Path)
	}
}

// gateTasks builds the gate blocks for the task of a path.
func (bu *builder) gateTasks(path string) (gates []*engine.Task) {
	if bu.cluster == nil || bu.l.opts.WithoutGates {
		return nil
	}
	for _, name := range bu.l.decls.gates.order {
		b := bu.l.decls.gates.byName[name]
		own := bu.forGate(b)
		if gate := own.task(inPlaceOf(b, gateModule, name), position{hook: true}, cty.NilVal); gate != nil {
			gate.Path, gate.Label = path, name
			gates = append(gates, gate)
		}
		bu.checks = own.checks
	}
	return gates
}

// withTrue is a body with one attribute more.
func withTrue(body hcl.Body, name string) hcl.Body {
	syntax, ok := body.(*hclsyntax.Body)
	if !ok || syntax.Attributes[name] != nil {
		return body
	}
	more := *syntax
	more.Attributes = maps.Clone(syntax.Attributes)
	if more.Attributes == nil {
		more.Attributes = hclsyntax.Attributes{}
	}
	at := syntax.SrcRange
	more.Attributes[name] = &hclsyntax.Attribute{Name: name, Expr: &hclsyntax.LiteralValueExpr{Val: cty.True, SrcRange: at}, SrcRange: at, NameRange: at, EqualsRange: at}
	return &more
}

// checkGates reports gate blocks that nothing could ever ask. Their arguments are checked where a rolling block uses them.
func (l *loader) checkGates() {
	for _, name := range l.decls.gates.order {
		b := l.decls.gates.byName[name]
		attributes, _ := b.Body.JustAttributes()
		if _, bound := attributes["guests"]; !bound {
			l.report(diag.Error("Missing argument",
				fmt.Sprintf("The gate %q selects no guests: write guests = tag(\"…\"). To check every host, "+
					"use a \"check\" block in a rolling block.", name), b.DefRange))
		}
		if len(l.skeleton.clusters) == 0 {
			l.report(diag.Error("Gate without a cluster", "A gate block applies to the guests of a cluster, but the site declares no cluster.", b.DefRange))
		}
	}
}
