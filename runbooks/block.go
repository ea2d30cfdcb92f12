package runbooks

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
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
