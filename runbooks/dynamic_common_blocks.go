package runbooks

import (
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// withCommonBlocks returns a copy of a task's body in which blocks such as `dynamic "check" { … }` are replaced by the
// blocks that they generate. It handles only the block types that all tasks have (the schema common): retry, check,
// before and after. Unlike a module's own blocks, these must be known while the site is loaded.
//
// each is the task's for_each item, or cty.NilVal if the blocks do not depend on the item.
func (bu *builder) withCommonBlocks(body *hclsyntax.Body, common *hcl.BodySchema, each cty.Value) *hclsyntax.Body {
	plain := *body
	plain.Blocks = nil
	for _, b := range body.Blocks {
		i := slices.IndexFunc(common.Blocks, func(h hcl.BlockHeaderSchema) bool { return h.Type == generatedBlockType(b) })
		if i < 0 { // a static block, or a dynamic block of the module
			plain.Blocks = append(plain.Blocks, b)
		} else {
			plain.Blocks = append(plain.Blocks, bu.generateCommonBlocks(b, common.Blocks[i], each)...)
		}
	}
	return &plain
}

// generateCommonBlocks checks and expands one dynamic block. After an error, which it reports, it returns no blocks.
func (bu *builder) generateCommonBlocks(b *hclsyntax.Block, header hcl.BlockHeaderSchema, each cty.Value) (blocks hclsyntax.Blocks) {
	dynamic, diags := parseDynamic(b, header)
	if dynamic != nil {
		available := bu.fixedScope() // neither the host nor task results
		available.each = each != cty.NilVal
		diags = bu.l.check(dynamic.forEach, available)
		for _, label := range dynamic.labels {
			diags = append(diags, bu.l.check(label, dynamic.contentScope(bu.l, available))...)
		}
	}
	bu.l.report(diags)
	if diags.HasErrors() {
		return nil
	}
	expander := &blockExpander{evaluate: bu.l.src.budget.Together()} // all elements share one limit on memory and time
	ctx := bu.env.fixedContext(bodyVariables(b.Body))
	// The second result says that for_each is unknown. Here only an unread secret causes that, which is not an error.
	generated, _, diags := expander.generate(dynamic, withName(ctx, "each", each))
	bu.l.report(diags)
	for _, g := range generated {
		// The content is evaluated later, so each expression must carry the value of its iterator.
		g.block.Body = rewriteAttributes(dynamic.content, func(attr *hclsyntax.Attribute) hclsyntax.Expression {
			name, value := dynamic.iterator, g.iterator
			return withBoundName(attr.Expr, name, value)
		})
		blocks = append(blocks, g.block)
	}
	return blocks
}
