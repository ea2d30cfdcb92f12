package runbooks

import (
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// A task's settings are the attributes that are fixed before the run, such as hosts, timeout and the attempts of a retry
// block. The module's arguments, `when` and `for_each` are not settings, because the engine evaluates them later.
// This file replaces the expressions of all settings, for example to give `each` the value of one item.

// settingRewrite returns the expression that replaces an attribute's own.
type settingRewrite = func(*hclsyntax.Attribute) hclsyntax.Expression

// nestedSettingNames are the settings inside blocks such as retry { … }.
var nestedSettingNames = []string{"timeout", "attempts", "delay"}

// rewriteSettings returns a copy of a task's body with rewrite applied to each setting. common is the schema of the
// attributes and blocks that all tasks have.
func rewriteSettings(body *hclsyntax.Body, common *hcl.BodySchema, rewrite settingRewrite) *hclsyntax.Body {
	settingNames := valuesOf(common.Attributes, func(a hcl.AttributeSchema) string { return a.Name })
	settingBlocks := valuesOf(common.Blocks, func(b hcl.BlockHeaderSchema) string { return b.Type })
	rewritten := rewriteNamedSettings(body, settingNames, rewrite)
	rewritten.Blocks = valuesOf(body.Blocks, func(b *hclsyntax.Block) *hclsyntax.Block {
		switch {
		case slices.Contains(settingBlocks, b.Type):
			return withBody(b, rewriteNamedSettings(b.Body, nestedSettingNames, rewrite))
		case slices.Contains(settingBlocks, generatedBlockType(b)):
			return rewriteDynamicSettingBlock(b, rewrite)
		}
		return b
	})
	return rewritten
}

func rewriteNamedSettings(body *hclsyntax.Body, names []string, rewrite settingRewrite) *hclsyntax.Body {
	return rewriteAttributes(body, func(attr *hclsyntax.Attribute) hclsyntax.Expression {
		if attr.Name != "when" && attr.Name != "for_each" && slices.Contains(names, attr.Name) {
			return rewrite(attr)
		}
		return attr.Expr
	})
}

// rewriteDynamicSettingBlock handles a block such as dynamic "retry" { … }: its own attributes, and then its content.
func rewriteDynamicSettingBlock(b *hclsyntax.Block, rewrite settingRewrite) *hclsyntax.Block {
	body := rewriteAttributes(b.Body, rewrite)
	if iteratorOf(b) != "each" { // an iterator of that name shadows the task's `each`
		body.Blocks = valuesOf(body.Blocks, func(content *hclsyntax.Block) *hclsyntax.Block {
			return withBody(content, rewriteNamedSettings(content.Body, nestedSettingNames, rewrite))
		})
	}
	return withBody(b, body)
}
