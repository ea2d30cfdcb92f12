package runbooks

import (
	"fmt"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/zclconf/go-cty/cty"
)

// Before a task's arguments are decoded for a host, each `dynamic "disk" { for_each = … }` must become one plain disk
// block per element. expand does that for a whole body, including nested blocks. It also remembers which element each
// block came from, for error messages, and which blocks must wait for a value that only the run knows.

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
