package runbooks

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// This file builds `block "NAME" { … }`, which groups steps as in Ansible. The steps inherit the block's when, hosts
// and tags. An optional `rescue` section runs if a step has failed, and an optional `always` section runs in any case.

// The sections of a block, in their required order.
const (
	bodySection = iota
	rescueSection
	alwaysSection
	sectionCount
)

var (
	// sectionNames follow the body of a block, in this order.
	sectionNames = []string{"rescue", "always"}
	blockSchema  = &hcl.BodySchema{
		Attributes: []hcl.AttributeSchema{{Name: "when"}, {Name: "hosts"}, {Name: "tags"}},
		Blocks:     append([]hcl.BlockHeaderSchema{{Type: "rescue"}, {Type: "always"}}, stepBlocks...),
	}
)

// block returns the engine's steps for a block at the given position in the runbook, and the tasks that later steps can
// refer to. The engine represents a block as an engine.Parallel with Block set. That wrapper is needed only for rescue
// and always, or to keep the steps together as one branch of a parallel block.
func (bu *builder) block(b *hcl.Block, pos position) ([]engine.Step, map[string]taskInfo) {
	content, diags := contentOf(b, blockSchema)
	bu.l.report(diags)
	name := b.Labels[0]
	bu.l.report(identifier("block", name, b.LabelRanges[0]))
	if first, twice := bu.blocks["block "+name]; twice {
		bu.l.report(diag.Error("Duplicate block", fmt.Sprintf("The block %q is already defined at %s.", name, place(first)), b.LabelRanges[0]))
	}
	bu.blocks["block "+name] = b.DefRange
	pos.inherited = bu.inherit(content.Attributes, pos, name)
	pos.inherited.blocks = append(slices.Clip(pos.inherited.blocks), bu.name+"/"+name)

	blocks := bu.splitSections(content.Blocks)
	tasks := map[string]taskInfo{}
	buildSection := func(section int) []engine.Step {
		steps, done := bu.steps(blocks[section], pos)
		pos = pos.with(done) // the next section can use the results of this one
		maps.Copy(tasks, done)
		return steps
	}
	body := buildSection(bodySection)
	rescue := buildSection(rescueSection)
	always := buildSection(alwaysSection)
	if len(rescue)+len(always) == 0 && pos.parallel == nil {
		return body, tasks
	}
	bu.checkSections(b, pos, body, rescue, always)
	block := &engine.Block{Name: bu.prefix + name, Rescue: len(rescue), Always: len(always)}
	return []engine.Step{&engine.Parallel{Steps: slices.Concat(body, rescue, always), Range: b.DefRange, Block: block}}, tasks
}

// splitSections gives the steps of the body, of rescue and of always.
func (bu *builder) splitSections(blocks hcl.Blocks) (sections [sectionCount]hcl.Blocks) {
	reached := bodySection
	for _, b := range blocks {
		section := slices.Index(sectionNames, b.Type) + 1 // an ordinary step gets bodySection
		if reached > bodySection && section <= reached {
			bu.l.report(diag.Error("Wrong order in a block", "Put the block's steps first, then at most one \"rescue\" block, "+
				"then at most one \"always\" block.", b.DefRange))
		}
		reached = max(reached, section)
		if section == bodySection {
			sections[bodySection] = append(sections[bodySection], b)
			continue
		}
		content, diags := contentOf(b, parallelSchema)
		bu.l.report(diags)
		sections[section] = append(sections[section], content.Blocks...)
	}
	return sections
}

// flattenBlocks flattens a list of steps: each `block` is replaced by the steps of its body, rescue and always
// sections.
func flattenBlocks(steps hcl.Blocks) (all hcl.Blocks) {
	for _, b := range steps {
		if b.Type != "block" && !slices.Contains(sectionNames, b.Type) {
			all = append(all, b)
			continue
		}
		content, _, _ := b.Body.PartialContent(blockSchema)
		all = append(all, flattenBlocks(content.Blocks)...)
	}
	return all
}

// checkSections refuses the steps that cannot be rescued, or cannot run after a failure.
func (bu *builder) checkSections(b *hcl.Block, pos position, body, rescue, always []engine.Step) {
	const summary = "Step not allowed in this block"
	hasRollingOrBuiltIn := func(steps []engine.Step) bool {
		builtIn := func(t *engine.Task) bool { return t.Procedure != bu.procedure }
		return len(engine.RollingBlocks(steps)) > 0 || slices.ContainsFunc(tasksIn(steps...), builtIn)
	}
	all := slices.Concat(body, rescue, always)
	isCheckpoint := func(s engine.Step) bool { _, is := s.(*engine.Checkpoint); return is }
	isRunByRollingBlock := func(t *engine.Task) bool { return t.Module.Spec().Serves }
	switch {
	case slices.ContainsFunc(all, isCheckpoint):
		bu.l.report(diag.Error(summary, "apply_runbook needs a separate approval, so it cannot be in a block "+
			"with \"rescue\" or \"always\".", b.DefRange))
	case len(rescue) > 0 && hasRollingOrBuiltIn(body):
		bu.l.report(diag.Error(summary, "The failure of a rolling block or a built-in runbook cannot be rescued, because the failure may leave a "+
			"host out of service. Use an \"always\" block to clean up after the failure. "+
			"Alternatively, use \"rescue\" inside the rolling block or inside a hook.", b.DefRange))
	case hasRollingOrBuiltIn(slices.Concat(rescue, always)):
		bu.l.report(diag.Error(summary, "A rolling block or a built-in runbook must not start after a failure, so it cannot be in "+
			"\"rescue\" or \"always\" blocks. Put this step after the block.", b.DefRange))
	case pos.rolling != nil && slices.ContainsFunc(tasksIn(all...), isRunByRollingBlock):
		bu.l.report(diag.Error(summary, "The rolling block decides when the \"drain\", \"node_healthy\" and \"release\" tasks run. "+
			"Move these tasks out of this block.", b.DefRange))
	case len(rescue) > 0:
		for _, t := range tasksIn(body...) {
			bu.checkMayFail(t, pos.rolling)
		}
	}
}

// checkMayFail refuses to rescue or ignore a task on which the safety of a node's maintenance rests.
func (bu *builder) checkMayFail(t *engine.Task, rolling *engine.Rolling) {
	drains := func(t *engine.Task) bool { _, is := t.Module.(module.Roller); return is }
	bu.checks = append(bu.checks, func() { // by then the rolling block has its steps
		spec := t.Module.Spec()
		isGate := traits.Of(t.Module).Guards && spec.Name != "assert"
		inMaintenance := rolling != nil && slices.ContainsFunc(tasksIn(rolling), drains)
		if spec.Serves || (inMaintenance && (isGate || spec.Purpose == module.Procedure)) {
			bu.l.report(diag.Error("Failure cannot be ignored or rescued", fmt.Sprintf("During node maintenance, the run cannot ignore "+
				"a failure of %s. To continue with the other nodes, set on_node_failure in the rolling block.", spec.Name), t.Range))
		}
	})
}
