package runbooks

import (
	"maps"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hcldec"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/zclconf/go-cty/cty"
)

// This file checks the dynamic blocks in a task while the site is loaded:
//
//	dynamic "disk" {
//	  for_each = var.disks
//	  content { … disk.value … }
//	}
//
// The entry point is checkBodyStatically. Its receiver holds the unevaluated module arguments of one task, and a scope
// lists the names that an expression may use. dynamic_expand.go generates the blocks later, for each host.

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
