package runbooks

import (
	"fmt"
	"maps"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hcldec"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/zclconf/go-cty/cty"
)

// This file parses and checks the dynamic blocks in a task while the site is loaded:
//
//	dynamic "disk" {
//	  for_each = var.disks
//	  iterator = d        # optional; the default is the block type
//	  labels   = [d.key]  # only if blocks of that type have labels
//	  content { … d.value … }
//	}
//
// The entry point is checkBodyStatically. dynamic_expand.go generates the blocks later, for each host.

// checkBodyStatically adds the errors that do not depend on a host to a.wrong, and the body's dynamic blocks to
// a.dynamics. It returns the references in the body.
func (a *arguments) checkBodyStatically(l *loader, body *hclsyntax.Body, bodySchema *schema.Body, sc scope) (used []hcl.Traversal) {
	for _, f := range bodySchema.Fields() {
		if attr := body.Attributes[f.Name]; attr != nil {
			used = append(used, a.checkReferences(l, attr.Expr, sc.forArgument(f))...)
		}
	}
	for _, b := range body.Blocks {
		if f, declared := bodySchema.Field(b.Type); declared && f.Block {
			used = append(used, a.checkBodyStatically(l, b.Body, f.Body, sc)...)
		}
		if b.Type == "dynamic" {
			used = append(used, a.checkDynamic(l, b, bodySchema, sc)...)
		}
	}
	return used
}

// checkReferences checks the references in an expression, and returns those that are not to an iterator.
func (a *arguments) checkReferences(l *loader, expr hcl.Expression, sc scope) []hcl.Traversal {
	a.wrong = append(a.wrong, l.check(expr, sc)...)
	return sc.outer(expr.Variables())
}

// checkDynamic checks one dynamic block, and returns its references. a.dynamics gets nil if the block has an error.
func (a *arguments) checkDynamic(l *loader, b *hclsyntax.Block, bodySchema *schema.Body, sc scope) []hcl.Traversal {
	firstNew := len(a.wrong)
	d, diags := a.parseDynamicArgument(b, bodySchema)
	a.wrong = append(a.wrong, diags...)
	a.dynamics[b] = nil // an invalid block; replaced below if all checks pass
	if d == nil {       // the block is malformed, but its content may have further errors
		hasContent := len(b.Body.Blocks) == 1 && b.Body.Blocks[0].Type == "content"
		if f, declared := bodySchema.Field(generatedBlockType(b)); declared && f.Block && hasContent {
			a.wrong = append(a.wrong, a.checkContent(b.Body.Blocks[0].Body, f.Body)...)
		}
		return nil
	}
	used := a.checkReferences(l, d.forEach, sc)
	inside := d.contentScope(l, sc)
	for _, label := range d.labels {
		used = append(used, a.checkReferences(l, label, inside)...)
	}
	f, _ := bodySchema.Field(d.header.Type)
	used = append(used, a.checkBodyStatically(l, d.content, f.Body, inside)...)
	a.wrong = append(a.wrong, a.checkContent(d.content, f.Body)...)
	if !a.wrong[firstNew:].HasErrors() {
		a.dynamics[b] = d
	}
	return used
}

// contentScope adds the iterator to sc, for checking the labels and the content. A shape is what is known of a value's
// structure before the run, so that a misspelled attribute of ITERATOR.value is found.
func (d *dynamicBlock) contentScope(l *loader, sc scope) scope {
	collection, _ := l.shapeIn(d.forEach, sc) // checked with for_each
	iterators := map[string]*shape{}
	maps.Copy(iterators, sc.iterators)
	iterators[d.iteratorName] = &shape{attrs: map[string]*shape{"key": nil, "value": collection.items()}}
	sc.iterators = iterators
	return sc
}

// checkContent checks a content block without generating anything, because for_each may be empty or unknown until the
// run. HCL first checks the names and types, and the module's schema then checks the literal values.
func (a *arguments) checkContent(content *hclsyntax.Body, bodySchema *schema.Body) diag.List {
	body := literalsOf(content)
	v, diags := hcldec.Decode(body, bodySchema.Spec(), nil)
	diags = a.explain(diags)
	for _, e := range bodySchema.DecodeIn(a.dir, v, bodySchema.New()) {
		at := bodySchema.RangeOf(body, e.Path)
		if e.Summary == schema.NotKnown || e.Whole { // the error concerns a computed value, or the block as a whole
			continue
		}
		if alreadyReported := a.follows(e, diags) || overlaps(diags, at); !alreadyReported {
			diags = append(diags, diag.Error(e.Summary, a.detail(e), at)...)
		}
	}
	return diags
}

// literalsOf is a body without dynamic blocks, in which all that is not a literal is unknown.
func literalsOf(body *hclsyntax.Body) *hclsyntax.Body {
	plain := rewriteAttributes(body, func(attr *hclsyntax.Attribute) hclsyntax.Expression {
		if _, diags := attr.Expr.Value(nil); !diags.HasErrors() {
			return attr.Expr
		}
		return withFixedValue(attr.Expr, cty.DynamicVal)
	})
	plain.Blocks = nil
	for _, b := range body.Blocks {
		if b.Type != "dynamic" {
			plain.Blocks = append(plain.Blocks, withBody(b, literalsOf(b.Body)))
		}
	}
	return plain
}

// dynamicBlock is a parsed `dynamic "TYPE" { … }` block. As in Terraform, it generates one block for each element of
// for_each.
type dynamicBlock struct {
	block        *hclsyntax.Block
	header       hcl.BlockHeaderSchema // of the blocks that it generates
	forEach      hclsyntax.Expression
	iteratorName string
	labels       []hcl.Expression
	content      *hclsyntax.Body
}

// parseDynamicArgument parses a dynamic block in a task's arguments. bodySchema has the block types that the module allows there.
func (a *arguments) parseDynamicArgument(b *hclsyntax.Block, bodySchema *schema.Body) (*dynamicBlock, diag.List) {
	if len(b.Labels) != 1 {
		return nil, diag.Error("Wrong number of labels", `A dynamic block must have the form dynamic "<type of block>" { … }. `+
			"To give labels to the generated blocks, set labels = [ … ].", b.DefRange())
	}
	for _, header := range hcldec.ImpliedSchema(bodySchema.Spec()).Blocks {
		if header.Type == b.Labels[0] {
			return parseDynamic(b, header)
		}
	}
	return nil, diag.List{a.unknownGeneratedType(b)}
}

// unknownGeneratedType returns the error for `dynamic "TYPE"` if the module has no blocks of that type. To get the same
// message and suggestions as for a plain `TYPE { … }`, it builds that block and has it explained.
func (a *arguments) unknownGeneratedType(b *hclsyntax.Block) *hcl.Diagnostic {
	plain := withBody(b, &hclsyntax.Body{})
	plain.Type = b.Labels[0]
	plain.TypeRange = b.LabelRanges[0]
	plain.Labels = nil
	if len(b.Body.Blocks) > 0 {
		plain.Body = b.Body.Blocks[0].Body // content { … }, whose arguments get suggestions too
	}
	// explainer has the names that are valid at the label. Its method unknown writes the error for an unknown block.
	atLabel := &hcl.Diagnostic{Subject: &b.LabelRanges[0]}
	explainer := a.placeOf(atLabel)
	explainer.body = &hclsyntax.Body{Blocks: hclsyntax.Blocks{plain}}
	return explainer.unknown(atLabel)
}

// parseDynamic parses a dynamic block that generates blocks with this header. It returns nil after an error.
func parseDynamic(b *hclsyntax.Block, header hcl.BlockHeaderSchema) (*dynamicBlock, diag.List) {
	if len(b.Body.Blocks) != 1 || b.Body.Blocks[0].Type != "content" {
		return nil, diag.Error("One content block needed", fmt.Sprintf("Put the arguments and blocks of each %s in "+
			"a single content { … } block, next to for_each.", header.Type), b.DefRange())
	}
	if _, diags := contentOf(b.AsHCLBlock(), dynamicSchema(len(header.LabelNames) > 0)); diags.HasErrors() {
		return nil, diags
	}
	attrs := b.Body.Attributes
	d := &dynamicBlock{block: b, header: header, forEach: attrs["for_each"].Expr, iteratorName: iteratorOf(b)}
	d.content = b.Body.Blocks[0].Body
	if d.iteratorName == "" {
		return nil, diag.Error("Invalid iterator", "The iterator must be a name without quotes, such as iterator = item.",
			attrs["iterator"].Expr.Range())
	}
	if labels := attrs["labels"]; labels != nil {
		if d.labels, _ = hcl.ExprList(labels.Expr); len(d.labels) != len(header.LabelNames) { // nil if it is no list
			return nil, diag.Error("Wrong number of labels", fmt.Sprintf("labels must be a list in brackets with the %s of each "+
				"%s, such as labels = [%s.key].", enumerate(header.LabelNames), header.Type, d.iteratorName), labels.Expr.Range())
		}
	}
	return d, nil
}

// generatedBlockType is the type of the blocks that a dynamic block stands for; "" for any other block.
func generatedBlockType(b *hclsyntax.Block) string {
	if b.Type != "dynamic" || len(b.Labels) != 1 {
		return ""
	}
	return b.Labels[0]
}

// iteratorOf returns the name of a dynamic block's iterator variable, or "" if the name is invalid.
func iteratorOf(b *hclsyntax.Block) string {
	if attr := b.Body.Attributes["iterator"]; attr != nil {
		return hcl.ExprAsKeyword(attr.Expr)
	}
	return generatedBlockType(b)
}

func dynamicSchema(labelled bool) *hcl.BodySchema {
	s := &hcl.BodySchema{
		Attributes: []hcl.AttributeSchema{{Name: "for_each", Required: true}, {Name: "iterator"}},
		Blocks:     []hcl.BlockHeaderSchema{{Type: "content"}},
	}
	if labelled {
		s.Attributes = append(s.Attributes, hcl.AttributeSchema{Name: "labels", Required: true})
	}
	return s
}
