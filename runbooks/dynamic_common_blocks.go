package runbooks

import (
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// Every task may have retry, check, before and after blocks, whatever its module is. These common blocks can be generated:
//
//	dynamic "check" {
//	  for_each = ["disk", "dns"]
//	  labels   = [check.value]
//	  content { script = "${check.value}.lua" }
//	}
//
// This file replaces that block with `check "disk" { … }` and `check "dns" { … }`. It does so while the site is loaded, so
// for_each and labels can use neither the host nor the results of tasks.
//
// The task may have a for_each of its own. taskItem is then the value of `each`. It is cty.NilVal if the blocks do not use it.

// withCommonBlocks returns a copy of a task's body in which the dynamic blocks of the common types are expanded.
func (bu *builder) withCommonBlocks(body *hclsyntax.Body, common *hcl.BodySchema, taskItem cty.Value) *hclsyntax.Body {
	expanded := *body
	expanded.Blocks = nil
	for _, b := range body.Blocks {
		i := slices.IndexFunc(common.Blocks, func(h hcl.BlockHeaderSchema) bool { return h.Type == generatedBlockType(b) })
		if i < 0 { // The block is not dynamic, or belongs to the module.
			expanded.Blocks = append(expanded.Blocks, b)
			continue
		}
		dynamic, diags := bu.parseCommonDynamic(b, common.Blocks[i], taskItem)
		bu.l.report(diags)
		if !diags.HasErrors() {
			expanded.Blocks = append(expanded.Blocks, bu.generateCommonBlocks(dynamic, taskItem)...)
		}
	}
	return &expanded
}

// parseCommonDynamic parses a dynamic block, and checks that its for_each and labels use only names that are known at load time.
func (bu *builder) parseCommonDynamic(b *hclsyntax.Block, header hcl.BlockHeaderSchema, taskItem cty.Value) (*dynamicBlock, diag.List) {
	dynamic, syntaxErrors := parseDynamic(b, header)
	if dynamic == nil {
		return nil, syntaxErrors
	}
	knownNames := bu.fixedScope()
	knownNames.each = taskItem != cty.NilVal
	diags := bu.l.check(dynamic.forEach, knownNames)
	for _, label := range dynamic.labels {
		withIterator := dynamic.contentScope(bu.l, knownNames)
		diags = append(diags, bu.l.check(label, withIterator)...)
	}
	return dynamic, diags
}

// generateCommonBlocks returns one block for each element of the dynamic block's for_each.
func (bu *builder) generateCommonBlocks(dynamic *dynamicBlock, taskItem cty.Value) (blocks hclsyntax.Blocks) {
	expander := &blockExpander{evaluate: bu.l.src.budget.Together()} // All elements share one limit on memory and time.
	knownValues := bu.env.fixedContext(bodyVariables(dynamic.block.Body))
	// The ignored result says that for_each is unknown. Here only an unread secret causes that, which is not an error.
	elements, _, diags := expander.generate(dynamic, withName(knownValues, "each", taskItem))
	bu.l.report(diags)
	for _, element := range elements {
		// The content is evaluated later, so each of its expressions must remember that check.value is "disk", for example.
		element.block.Body = rewriteAttributes(dynamic.content, func(attr *hclsyntax.Attribute) hclsyntax.Expression {
			return withBoundName(attr.Expr, dynamic.iteratorName, element.iteratorValue)
		})
		blocks = append(blocks, element.block)
	}
	return blocks
}
