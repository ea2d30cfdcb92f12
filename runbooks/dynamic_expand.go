package runbooks

import (
	"fmt"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/ext/dynblock"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// maxGeneratedBlocks bounds the blocks of one evaluation of a task, which nested dynamic blocks multiply.
const maxGeneratedBlocks = 10000

// blockExpander turns the dynamic blocks of a task into plain blocks. It applies HCL's dynblock extension to one block at a
// time. On a whole body, dynblock would not name the element in errors, would reject unknown labels, and would ignore
// the evaluation limits.
type blockExpander struct {
	evaluate evaluation
	dynamics map[*hclsyntax.Block]*dynamicBlock // nil for an invalid block
	blocks   int
	// elements describes the for_each element of each generated block, for errors. unknown marks the block types whose
	// blocks are not all known yet. Both are keyed by the path in the decoded value.
	elements map[string]string
	unknown  map[string]bool
}

// generatedBlock is a block with the content as it was written, and the value of its iterator.
type generatedBlock struct {
	block    *hclsyntax.Block
	iterator cty.Value
}

// generate makes the blocks of a dynamic block. It returns none after an error, or if they are not known yet.
func (x *blockExpander) generate(d *dynamicBlock, ctx *hcl.EvalContext) (all []generatedBlock, known bool, diags diag.List) {
	at := d.forEach.Range()
	v, diags := x.evaluate(d.forEach, ctx)
	v, marks := v.Unmark()
	switch {
	case diags.HasErrors() || !v.IsKnown() || v.Type().IsSetType() && !v.IsWhollyKnown():
		return nil, false, diags
	case v.IsNull():
		return nil, false, diag.Error(diag.WrongType, "for_each must be a map, a list or a set, not null. "+
			"To generate no blocks, use an empty list, as in x == null ? [] : x.", at)
	case !v.CanIterateElements():
		return nil, false, wrongType("for_each", "a map, a list or a set", v, at)
	}
	if x.blocks += v.LengthInt(); x.blocks > maxGeneratedBlocks {
		return nil, false, diag.Error("Too many blocks", fmt.Sprintf("The dynamic blocks of a task may generate up to %d "+
			"blocks. Check the dynamic blocks for nested loops, or split the task.", maxGeneratedBlocks), at)
	}
	known = true
	label := func(expr hcl.Expression, ctx *hcl.EvalContext) (cty.Value, diag.List) {
		if known {
			iterator := ctx.Variables[d.iterator].WithMarks(marks) // the extension marks it only in the content
			text, wrong := x.evaluateLabel(expr, withName(ctx, d.iterator, iterator))
			diags = append(diags, annotateErrors(wrong, d.describeElement(iterator))...)
			if known = text.IsKnown(); known {
				return text, nil
			}
		}
		return cty.StringVal(""), nil
	}
	content, more := dynblock.Expand(d.dynblockInput(v.WithMarks(marks), label), ctx).
		Content(&hcl.BodySchema{Blocks: []hcl.BlockHeaderSchema{d.header}})
	if diags = append(diags, more...); !known || diags.HasErrors() {
		return nil, false, diags
	}
	for _, b := range content.Blocks {
		// The skeleton's content has this attribute alone, and it is a plain reference.
		inner, _ := b.Body.Content(&hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: d.iterator}}})
		iterator, _ := inner.Attributes[d.iterator].Expr.Value(ctx)
		block := withBody(d.block, d.content)
		block.Type, block.TypeRange, block.Labels, block.LabelRanges = b.Type, b.TypeRange, b.Labels, b.LabelRanges
		all = append(all, generatedBlock{block, iterator})
	}
	return all, true, diags
}

// dynblockInput is the block as the extension gets it: with its collection evaluated, and the iterator as its only content.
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
	iterator := &hclsyntax.ScopeTraversalExpr{Traversal: hcl.Traversal{hcl.TraverseRoot{Name: d.iterator}}}
	content := &hclsyntax.Body{Attributes: hclsyntax.Attributes{d.iterator: {Name: d.iterator, Expr: iterator}}}
	body.Blocks = hclsyntax.Blocks{withBody(body.Blocks[0], content)}
	return &hclsyntax.Body{Blocks: hclsyntax.Blocks{withBody(d.block, body)}}
}

// evaluateLabel evaluates a label. One that is wrong is unknown.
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

// describeElement names an element by its key or index, if that can be shown.
func (d *dynamicBlock) describeElement(iterator cty.Value) string {
	name := "an element"
	switch key := iterator.GetAttr("key"); {
	case key.IsMarked() || key.IsNull():
	case key.Type() == cty.String:
		name = fmt.Sprintf("the element %q", key.AsString())
	case key.Type() == cty.Number:
		name = "the element " + key.AsBigFloat().Text('f', -1)
	}
	return fmt.Sprintf("%s of dynamic %q", name, d.header.Type)
}

// expand returns the body with its dynamic blocks expanded. For a generated body, element describes the for_each
// element, and the attributes are evaluated at once, because only ctx has the iterator variables.
func (x *blockExpander) expand(
	body *hclsyntax.Body, known *schema.Body, ctx *hcl.EvalContext, path cty.Path, element string,
) (plain *hclsyntax.Body, diags diag.List) {
	plain = rewriteAttributes(body, func(attr *hclsyntax.Attribute) hclsyntax.Expression {
		if element == "" {
			return attr.Expr
		}
		v, wrong := x.evaluate(attr.Expr, ctx)
		diags = append(diags, annotateErrors(wrong, element)...)
		return withFixedValue(attr.Expr, v)
	})
	plain.Blocks = nil
	count := map[string]int{}
	add := func(b *hclsyntax.Block, ctx *hcl.EvalContext, element string) (wrong diag.List) {
		if f, own := known.Field(b.Type); own && f.Block {
			at := path.GetAttr(b.Type)
			if f.Repeated {
				at = at.IndexInt(count[b.Type])
			}
			count[b.Type]++
			x.elements[schema.FormatPath(at)], b = element, new(*b)
			b.Body, wrong = x.expand(b.Body, f.Body, ctx, at, element)
		}
		plain.Blocks, diags = append(plain.Blocks, b), append(diags, wrong...)
		return wrong
	}
	for _, b := range body.Blocks {
		d, isDynamic := x.dynamics[b]
		if !isDynamic {
			add(b, ctx, element)
			continue
		}
		all, complete := []generatedBlock(nil), false
		if d != nil {
			var wrong diag.List
			all, complete, wrong = x.generate(d, ctx)
			diags = append(diags, annotateErrors(wrong, element)...)
		}
		for _, g := range all {
			name := d.describeElement(g.iterator)
			if element != "" {
				name += " in " + element
			}
			if add(g.block, withName(ctx, d.iterator, g.iterator), name).HasErrors() {
				complete = false
				break // the others are most likely wrong in the same way
			}
		}
		if !complete {
			x.unknown[schema.FormatPath(path.GetAttr(generatedBlockType(b)))] = true
		}
	}
	return plain, diags
}

// withUnknown puts the blocks that are not known yet into the decoded value. The others can be checked already.
func (x *blockExpander) withUnknown(v cty.Value) cty.Value {
	if len(x.unknown) == 0 {
		return v
	}
	v, _ = cty.Transform(v, func(path cty.Path, v cty.Value) (cty.Value, error) { // this never fails
		switch {
		case len(path) == 0 || !x.unknown[schema.FormatPath(path)]:
			return v, nil
		case v.Type().IsTupleType() && !v.IsMarked():
			return cty.TupleVal(append(v.AsValueSlice(), cty.DynamicVal)), nil
		}
		return cty.DynamicVal, nil
	})
	return v
}

// elementAt names the element that a part of the decoded value was generated for; "" for none.
func (x *blockExpander) elementAt(path cty.Path) string {
	for i := len(path); i > 0; i-- {
		if name := x.elements[schema.FormatPath(path[:i])]; name != "" {
			return name
		}
	}
	return ""
}
