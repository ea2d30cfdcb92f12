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

var (
	// sectionNames follow the body of a block, in this order.
	sectionNames = []string{"rescue", "always"}
	blockSchema  = &hcl.BodySchema{
		Attributes: []hcl.AttributeSchema{{Name: "when"}, {Name: "hosts"}, {Name: "tags"}},
		Blocks:     append([]hcl.BlockHeaderSchema{{Type: "rescue"}, {Type: "always"}}, stepBlocks...),
	}
)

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

// block builds the steps of `block "NAME" { … }`. If the block has no rescue or always section and is not inside a
// parallel block, its steps are returned without a wrapper.
func (bu *builder) block(b *hcl.Block, p position) ([]engine.Step, map[string]taskInfo) {
	content, diags := contentOf(b, blockSchema)
	bu.l.report(diags)
	name := b.Labels[0]
	bu.l.report(identifier("block", name, b.LabelRanges[0]))
	if first, twice := bu.blocks["block "+name]; twice {
		bu.l.report(diag.Error("Duplicate block", fmt.Sprintf("The block %q is already defined at %s.", name, place(first)), b.LabelRanges[0]))
	}
	bu.blocks["block "+name] = b.DefRange
	p.inherited = bu.inherit(content.Attributes, p, name)
	p.inherited.blocks = append(slices.Clip(p.inherited.blocks), bu.name+"/"+name)

	var sections [3][]engine.Step
	made := map[string]taskInfo{}
	for i, blocks := range bu.splitSections(content.Blocks) {
		steps, done := bu.steps(blocks, p)
		sections[i] = steps
		p = p.with(done)
		maps.Copy(made, done)
	}
	body, rescue, always := sections[0], sections[1], sections[2]
	if len(rescue)+len(always) == 0 && p.parallel == nil {
		return body, made
	}
	bu.checkSections(b, p, body, rescue, always)
	block := &engine.Block{Name: bu.prefix + name, Rescue: len(rescue), Always: len(always)}
	return []engine.Step{&engine.Parallel{Steps: slices.Concat(body, rescue, always), Range: b.DefRange, Block: block}}, made
}

// splitSections gives the steps of the body, of rescue and of always.
func (bu *builder) splitSections(blocks hcl.Blocks) (sections [3]hcl.Blocks) {
	reached := 0
	for _, b := range blocks {
		i := slices.Index(sectionNames, b.Type) + 1
		if reached > 0 && i <= reached {
			bu.l.report(diag.Error("Wrong order in a block", "Put the block's steps first, then at most one \"rescue\" block, "+
				"then at most one \"always\" block.", b.DefRange))
		}
		reached = max(reached, i)
		if i == 0 {
			sections[0] = append(sections[0], b)
			continue
		}
		content, diags := contentOf(b, parallelSchema)
		bu.l.report(diags)
		sections[i] = append(sections[i], content.Blocks...)
	}
	return sections
}

// checkSections refuses the steps that cannot be rescued, or cannot run after a failure.
func (bu *builder) checkSections(b *hcl.Block, p position, body, rescue, always []engine.Step) {
	const summary = "Step not allowed in this block"
	isProcedure := func(steps []engine.Step) bool {
		builtIn := func(t *engine.Task) bool { return t.Procedure != bu.procedure }
		return len(engine.RollingBlocks(steps)) > 0 || slices.ContainsFunc(tasksIn(steps...), builtIn)
	}
	all := slices.Concat(body, rescue, always)
	isCheckpoint := func(s engine.Step) bool { _, is := s.(*engine.Checkpoint); return is }
	serves := func(t *engine.Task) bool { return t.Module.Spec().Serves }
	switch {
	case slices.ContainsFunc(all, isCheckpoint):
		bu.l.report(diag.Error(summary, "apply_runbook needs a separate approval, so it cannot be in a block "+
			"with \"rescue\" or \"always\".", b.DefRange))
	case len(rescue) > 0 && isProcedure(body):
		bu.l.report(diag.Error(summary, "The failure of a rolling block or a built-in runbook cannot be rescued, because the failure may leave a "+
			"host out of service. Use an \"always\" block to clean up after the failure. "+
			"Alternatively, use \"rescue\" inside the rolling block or inside a hook.", b.DefRange))
	case isProcedure(slices.Concat(rescue, always)):
		bu.l.report(diag.Error(summary, "A rolling block or a built-in runbook must not start after a failure, so it cannot be in "+
			"\"rescue\" or \"always\" blocks. Put this step after the block.", b.DefRange))
	case p.rolling != nil && slices.ContainsFunc(tasksIn(all...), serves):
		bu.l.report(diag.Error(summary, "The rolling block decides when the \"drain\", \"node_healthy\" and \"release\" tasks run. "+
			"Move these tasks out of this block.", b.DefRange))
	case len(rescue) > 0:
		for _, t := range tasksIn(body...) {
			bu.checkMayFail(t, p.rolling)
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
