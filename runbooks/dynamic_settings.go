package runbooks

import (
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// withCommonBlocks returns a copy of a task's body in which blocks such as `dynamic "check" { … }` are replaced by the
// blocks that they generate. It handles only the block types that all tasks have, which common lists: retry, check,
// before and after. Unlike a module's own blocks, these must be known while the site is loaded.
//
// each is the task's for_each item, or cty.NilVal if the blocks do not depend on the item.
func (bu *builder) withCommonBlocks(body *hclsyntax.Body, common *hcl.BodySchema, each cty.Value) *hclsyntax.Body {
	plain := *body
	plain.Blocks = nil
	for _, b := range body.Blocks {
		i := slices.IndexFunc(common.Blocks, func(h hcl.BlockHeaderSchema) bool { return h.Type == generatedBlockType(b) })
		if i < 0 {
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
	expander := &blockExpander{evaluate: bu.l.src.budget.Together()}
	ctx := bu.env.fixedContext(bodyVariables(b.Body))
	generated, _, diags := expander.generate(dynamic, withName(ctx, "each", each)) // only a secret that was not read is unknown
	bu.l.report(diags)
	for _, g := range generated {
		// The content is evaluated later, so each expression must carry the value of its iterator.
		g.block.Body = rewriteAttributes(dynamic.content, func(attr *hclsyntax.Attribute) hclsyntax.Expression {
			return withBoundName(attr.Expr, dynamic.iterator, g.iterator)
		})
		blocks = append(blocks, g.block)
	}
	return blocks
}
