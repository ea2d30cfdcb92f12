package runbooks

import (
	"fmt"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/ext/dynblock"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// This file generates the blocks of a single `dynamic "TYPE" { for_each = … }`: one for each element, with its labels
// and the value of its iterator variable. The caller evaluates their content.
//
// HCL's dynblock extension does the iteration, but gets only one block at a time. On a whole body, dynblock would not
// name the element in errors, would reject unknown labels, and would ignore pxrun's evaluation limits.

// maxGeneratedBlocks bounds the blocks of one evaluation of a task, which nested dynamic blocks multiply.
const maxGeneratedBlocks = 10000

// generatedBlock is a block with the content as it was written, and the value of its iterator.
type generatedBlock struct {
	block         *hclsyntax.Block
	iteratorValue cty.Value
}

// generate makes the blocks of a dynamic block. It returns none after an error, or if they are not known yet.
func (x *blockExpander) generate(d *dynamicBlock, ctx *hcl.EvalContext) (all []generatedBlock, known bool, diags diag.List) {
	at := d.forEach.Range()
	collection, diags := x.evaluate(d.forEach, ctx)
	collection, marks := collection.Unmark()
	switch {
	case diags.HasErrors(), !collection.IsKnown(), collection.Type().IsSetType() && !collection.IsWhollyKnown():
		return nil, false, diags
	case collection.IsNull():
		return nil, false, diag.Error(diag.WrongType, "for_each must be a map, a list or a set, not null. "+
			"To generate no blocks, use an empty list, as in x == null ? [] : x.", at)
	case !collection.CanIterateElements():
		return nil, false, wrongType("for_each", "a map, a list or a set", collection, at)
	}
	if x.generatedCount += collection.LengthInt(); x.generatedCount > maxGeneratedBlocks {
		return nil, false, diag.Error("Too many blocks", fmt.Sprintf("The dynamic blocks of a task may generate up to %d "+
			"blocks. Check the dynamic blocks for nested loops, or split the task.", maxGeneratedBlocks), at)
	}
	// dynblock rejects an unknown label. So it gets a placeholder instead, and its blocks are then discarded.
	placeholder := cty.StringVal("")
	known = true
	label := func(expr hcl.Expression, ctx *hcl.EvalContext) (cty.Value, diag.List) {
		if !known {
			return placeholder, nil
		}
		iterator := ctx.Variables[d.iteratorName].WithMarks(marks) // dynblock marks it as secret only in the content
		text, labelDiags := x.evaluateLabel(expr, withName(ctx, d.iteratorName, iterator))
		diags = append(diags, annotateErrors(labelDiags, d.describeElement(iterator))...)
		if !text.IsKnown() {
			known = false
			return placeholder, nil
		}
		return text, nil
	}
	content, expandDiags := dynblock.Expand(d.dynblockInput(collection.WithMarks(marks), label), ctx).
		Content(&hcl.BodySchema{Blocks: []hcl.BlockHeaderSchema{d.header}})
	if diags = append(diags, expandDiags...); !known || diags.HasErrors() {
		return nil, false, diags
	}
	return d.restoreContent(content.Blocks, ctx), true, diags
}

// restoreContent gives each block from dynblock the content that the user wrote, and pairs it with its iterator.
func (d *dynamicBlock) restoreContent(expanded hcl.Blocks, ctx *hcl.EvalContext) (all []generatedBlock) {
	for _, b := range expanded {
		// Read the iterator back from the only attribute of dynblockInput's content. This cannot fail.
		inner, _ := b.Body.Content(&hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: d.iteratorName}}})
		iterator, _ := inner.Attributes[d.iteratorName].Expr.Value(ctx)
		block := withBody(d.block, d.content)
		block.Type, block.TypeRange, block.Labels, block.LabelRanges = b.Type, b.TypeRange, b.Labels, b.LabelRanges
		all = append(all, generatedBlock{block, iterator})
	}
	return all
}

// dynblockInput returns a copy of the dynamic block for dynblock.Expand. Its for_each is already evaluated, and its
// content is only `ITERATOR = ITERATOR`, from which restoreContent reads the iterator of each block.
func (d *dynamicBlock) dynblockInput(collection cty.Value, label evaluation) hcl.Body {
	body := rewriteAttributes(d.block.Body, func(attr *hclsyntax.Attribute) hclsyntax.Expression {
		switch attr.Name {
		case "for_each":
			return withFixedValue(attr.Expr, collection)
		case "labels":
			return &hclsyntax.TupleConsExpr{Exprs: valuesOf(d.labels, func(expr hcl.Expression) hclsyntax.Expression {
				return wrapExpr(expr.(hclsyntax.Expression), label)
			})}
		}
		return attr.Expr
	})
	iterator := &hclsyntax.ScopeTraversalExpr{Traversal: hcl.Traversal{hcl.TraverseRoot{Name: d.iteratorName}}}
	content := &hclsyntax.Body{Attributes: hclsyntax.Attributes{d.iteratorName: {Name: d.iteratorName, Expr: iterator}}}
	body.Blocks = hclsyntax.Blocks{withBody(body.Blocks[0], content)}
	return &hclsyntax.Body{Blocks: hclsyntax.Blocks{withBody(d.block, body)}}
}

// evaluateLabel returns a label as a string, or an unknown value after an error.
func (x *blockExpander) evaluateLabel(expr hcl.Expression, ctx *hcl.EvalContext) (cty.Value, diag.List) {
	v, diags := x.evaluate(expr, ctx)
	switch text, err := convert.Convert(v, cty.String); {
	case diags.HasErrors():
	case secret.Is(v):
		diags = diag.Error("Secret label", "A label must not be secret, because labels are shown in plans and reports. "+
			"Iterate over values that are not secret, and look up the secret in the \"content\" block.", expr.Range())
	case err != nil || text.IsNull():
		diags = wrongType("A label", "a string", v, expr.Range())
	default:
		return text, diags
	}
	return cty.DynamicVal, diags
}
