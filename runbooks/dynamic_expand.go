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

// Before a task's arguments are decoded for a host, each `dynamic "disk" { for_each = … }` must become one plain disk
// block per element. expand does that for a whole body, including nested blocks. It also remembers which element each
// block came from, for error messages, and which blocks must wait for a value that only the run knows.
//
// HCL's dynblock extension does the iteration, but gets only one block at a time. On a whole body, it would not name the
// element in errors, would reject unknown labels, and would ignore pxrun's evaluation limits.

// blockExpander expands the dynamic blocks for one evaluation of a task.
type blockExpander struct {
	evaluate       evaluation
	dynamics       map[*hclsyntax.Block]*dynamicBlock // nil for an invalid block
	generatedCount int
	// Both maps are keyed by a path in the task's arguments. elements maps a generated block, such as disk[0], to a description
	// of its for_each element, for errors. unknown marks a block type, such as disk, whose blocks are not all known yet.
	elements map[string]string
	unknown  map[string]bool
}

// expand returns the body with its dynamic blocks expanded. For a generated body, element describes the for_each
// element, and the attributes are evaluated at once, because only ctx has the iterator variables.
func (x *blockExpander) expand(
	body *hclsyntax.Body, bodySchema *schema.Body, ctx *hcl.EvalContext, path cty.Path, element string,
) (*hclsyntax.Body, diag.List) {
	out := &expandedBody{schema: bodySchema, path: path, countByType: map[string]int{}}
	plain := rewriteAttributes(body, func(attr *hclsyntax.Attribute) hclsyntax.Expression {
		if isGenerated := element != ""; !isGenerated {
			return attr.Expr
		}
		v, diags := x.evaluate(attr.Expr, ctx)
		out.diags = append(out.diags, annotateErrors(diags, element)...)
		return withFixedValue(attr.Expr, v)
	})
	for _, b := range body.Blocks {
		d, isDynamic := x.dynamics[b]
		if !isDynamic {
			x.addBlock(out, b, ctx, element)
			continue
		}
		complete := d != nil && x.addGeneratedBlocks(out, d, ctx, element)
		if !complete {
			x.unknown[schema.FormatPath(path.GetAttr(generatedBlockType(b)))] = true
		}
	}
	plain.Blocks = out.blocks
	return plain, out.diags
}

// expandedBody collects the plain blocks of one body.
type expandedBody struct {
	schema      *schema.Body
	path        cty.Path // of the body in the decoded value
	countByType map[string]int
	blocks      hclsyntax.Blocks
	diags       diag.List
}

// addBlock expands the content of a plain block, and adds the block to out. It returns false after an error.
func (x *blockExpander) addBlock(out *expandedBody, b *hclsyntax.Block, ctx *hcl.EvalContext, element string) bool {
	field, declared := out.schema.Field(b.Type)
	if !declared || !field.Block {
		out.blocks = append(out.blocks, b)
		return true
	}
	blockPath := out.path.GetAttr(b.Type)
	if field.Repeated {
		blockPath = blockPath.IndexInt(out.countByType[b.Type])
	}
	out.countByType[b.Type]++
	x.elements[schema.FormatPath(blockPath)] = element
	body, diags := x.expand(b.Body, field.Body, ctx, blockPath, element)
	out.blocks = append(out.blocks, withBody(b, body))
	out.diags = append(out.diags, diags...)
	return !diags.HasErrors()
}

// addGeneratedBlocks adds the blocks that d generates to out. It returns false if any are invalid or not known yet.
func (x *blockExpander) addGeneratedBlocks(out *expandedBody, d *dynamicBlock, ctx *hcl.EvalContext, outerElement string) bool {
	generated, complete, diags := x.generate(d, ctx)
	out.diags = append(out.diags, annotateErrors(diags, outerElement)...)
	for _, g := range generated {
		element := d.describeElement(g.iteratorValue)
		if outerElement != "" {
			element += " in " + outerElement
		}
		if !x.addBlock(out, g.block, withName(ctx, d.iteratorName, g.iteratorValue), element) {
			return false // the other elements most likely have the same error
		}
	}
	return complete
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

// withUnknown puts the blocks that are not known yet into the decoded value. The others can be checked already.
func (x *blockExpander) withUnknown(v cty.Value) cty.Value {
	if len(x.unknown) == 0 {
		return v
	}
	v, _ = cty.Transform(v, func(path cty.Path, v cty.Value) (cty.Value, error) { // this never fails
		switch {
		case len(path) == 0 || !x.unknown[schema.FormatPath(path)]:
			return v, nil
		case v.Type().IsTupleType() && !v.IsMarked(): // one unknown element stands for the missing blocks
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
