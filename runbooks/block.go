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
//
// These sections must not bypass an approval or the safeguards of node maintenance, so a block that has one follows five rules:
//
//  1. It contains no checkpoint.
//  2. It does not rescue a rolling block or a built-in runbook.
//  3. It starts neither of these in `rescue` or `always`.
//  4. Inside a rolling block, it does not contain the tasks that the rolling block runs itself.
//  5. It does not rescue a task on which the safety of a drained node depends.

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
	var steps [sectionCount][]engine.Step
	for section := range sectionCount {
		sectionSteps, sectionTasks := bu.steps(blocks[section], pos)
		steps[section] = sectionSteps
		pos = pos.with(sectionTasks) // the next section can use the results of this one
		maps.Copy(tasks, sectionTasks)
	}
	body, rescue, always := steps[bodySection], steps[rescueSection], steps[alwaysSection]
	if len(rescue)+len(always) == 0 && pos.parallel == nil {
		return body, tasks
	}
	bu.checkSections(b, pos, body, rescue, always)
	// The engine gets all three sections as one list, and splits that list by these counts.
	block := &engine.Block{Name: bu.prefix + name, Rescue: len(rescue), Always: len(always)}
	return []engine.Step{&engine.Parallel{Steps: slices.Concat(body, rescue, always), Range: b.DefRange, Block: block}}, tasks
}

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

// flattenBlocks replaces each `block` with the steps of its body, rescue and always sections.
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

// checkSections reports the first of the rules that the block b breaks.
func (bu *builder) checkSections(b *hcl.Block, pos position, body, rescue, always []engine.Step) {
	const summary = "Step not allowed in this block"
	all := slices.Concat(body, rescue, always)
	isCheckpoint := func(s engine.Step) bool { _, is := s.(*engine.Checkpoint); return is }
	switch {
	case slices.ContainsFunc(all, isCheckpoint): // rule 1
		bu.l.report(diag.Error(summary, "apply_runbook needs a separate approval, so it cannot be in a block "+
			"with \"rescue\" or \"always\".", b.DefRange))
	case len(rescue) > 0 && bu.hasRollingOrBuiltIn(body): // rule 2
		bu.l.report(diag.Error(summary, "The failure of a rolling block or a built-in runbook cannot be rescued, because the failure may leave a "+
			"host out of service. Use an \"always\" block to clean up after the failure. "+
			"Alternatively, use \"rescue\" inside the rolling block or inside a hook.", b.DefRange))
	case bu.hasRollingOrBuiltIn(slices.Concat(rescue, always)): // rule 3
		bu.l.report(diag.Error(summary, "A rolling block or a built-in runbook must not start after a failure, so it cannot be in "+
			"\"rescue\" or \"always\" blocks. Put this step after the block.", b.DefRange))
	case pos.rolling != nil && slices.ContainsFunc(tasksIn(all...), isRunByRollingBlock): // rule 4
		bu.l.report(diag.Error(summary, "The rolling block decides when the \"drain\", \"node_healthy\" and \"release\" tasks run. "+
			"Move these tasks out of this block.", b.DefRange))
	case len(rescue) > 0: // rule 5
		for _, t := range tasksIn(body...) {
			bu.checkMayFail(t, pos.rolling)
		}
	}
}

func (bu *builder) hasRollingOrBuiltIn(steps []engine.Step) bool {
	// Procedure is the path of the built-in runbook around a task, or "". bu.procedure is that path for the block itself.
	fromCalledBuiltIn := func(t *engine.Task) bool { return t.Procedure != bu.procedure }
	return len(engine.RollingBlocks(steps)) > 0 || slices.ContainsFunc(tasksIn(steps...), fromCalledBuiltIn)
}

// isRunByRollingBlock recognizes the tasks that take a node out of service and back: drain, node_healthy and release.
func isRunByRollingBlock(t *engine.Task) bool { return t.Module.Spec().Serves }

// checkMayFail applies rule 5 to a task whose failure would be rescued or ignored. rolling is the enclosing rolling
// block, or nil. That block does not have all its steps yet, so the check is deferred until the runbook is built.
func (bu *builder) checkMayFail(t *engine.Task, rolling *engine.Rolling) {
	bu.checks = append(bu.checks, func() {
		if maintenanceDependsOn(t, rolling) {
			bu.l.report(diag.Error("Failure cannot be ignored or rescued", fmt.Sprintf("During node maintenance, the run cannot ignore "+
				"a failure of %s. To continue with the other nodes, set on_node_failure in the rolling block.", t.Module.Spec().Name), t.Range))
		}
	})
}

// maintenanceDependsOn reports whether the work on a node is safe only if the task succeeds.
func maintenanceDependsOn(t *engine.Task, rolling *engine.Rolling) bool {
	spec := t.Module.Spec()
	isGate := traits.Of(t.Module).Guards && spec.Name != "assert"
	isMaintenanceStep := spec.Purpose == module.Procedure
	blockDrains := rolling != nil && slices.ContainsFunc(tasksIn(rolling), taskDrainsNode)
	return isRunByRollingBlock(t) || (blockDrains && (isGate || isMaintenanceStep))
}

func taskDrainsNode(t *engine.Task) bool {
	_, drains := t.Module.(module.Roller)
	return drains
}
