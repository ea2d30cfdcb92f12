package runbooks

import (
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// The builder uses one parsed block many times, for example once for each for_each item, with another value of `each`.
// These helpers return modified copies of HCL expressions and bodies, and leave the parsed file unchanged.
//
// A task's settings are the attributes that are fixed before the run, such as hosts and timeout. The module's arguments, `when`
// and `for_each` are not settings, because the engine evaluates them later.

// evaluation gives the value of an expression.
type evaluation = func(hcl.Expression, *hcl.EvalContext) (cty.Value, diag.List)

// wrappedExpr wraps an HCL expression with a custom evaluation. The source range and the syntax tree stay as the user
// wrote them, for diagnostics.
type wrappedExpr struct {
	hclsyntax.ParenthesesExpr
	value           evaluation
	suppliedName    string          // a name that value provides
	extraReferences []hcl.Traversal // references that value needs besides the written ones
}

func wrapExpr(expr hclsyntax.Expression, value evaluation) *wrappedExpr {
	return &wrappedExpr{ParenthesesExpr: hclsyntax.ParenthesesExpr{Expression: expr, SrcRange: expr.Range()}, value: value}
}

func (r *wrappedExpr) UnwrapExpression() hcl.Expression { return r.Expression }

func (r *wrappedExpr) Value(ctx *hcl.EvalContext) (cty.Value, hcl.Diagnostics) {
	return r.value(r.Expression, ctx)
}

func (r *wrappedExpr) Variables() []hcl.Traversal {
	all := slices.DeleteFunc(r.Expression.Variables(), func(t hcl.Traversal) bool { return t.RootName() == r.suppliedName })
	return append(all, r.extraReferences...)
}

// withFixedValue wraps expr so that it always evaluates to v.
func withFixedValue(expr hclsyntax.Expression, v cty.Value) hclsyntax.Expression {
	return wrapExpr(expr, func(hcl.Expression, *hcl.EvalContext) (cty.Value, diag.List) { return v, nil })
}

// withBoundName wraps expr so that it is evaluated with the variable name set to v.
func withBoundName(expr hclsyntax.Expression, name string, v cty.Value) hclsyntax.Expression {
	r := wrapExpr(expr, func(expr hcl.Expression, ctx *hcl.EvalContext) (cty.Value, diag.List) {
		return expr.Value(withName(ctx, name, v))
	})
	r.suppliedName = name
	return r
}

func withName(ctx *hcl.EvalContext, name string, v cty.Value) *hcl.EvalContext {
	ctx = ctx.NewChild()
	ctx.Variables = map[string]cty.Value{name: v}
	return ctx
}

// rewriteAttributes returns a copy of body with expr applied to each attribute. Nested blocks stay unchanged.
func rewriteAttributes(body *hclsyntax.Body, expr func(*hclsyntax.Attribute) hclsyntax.Expression) *hclsyntax.Body {
	other := *body
	other.Attributes = make(hclsyntax.Attributes, len(body.Attributes))
	for name, attr := range body.Attributes {
		other.Attributes[name] = new(*attr)
		other.Attributes[name].Expr = expr(attr)
	}
	return &other
}

// cloneBody returns a copy of body whose attributes can be replaced or removed.
func cloneBody(body *hclsyntax.Body) *hclsyntax.Body {
	return rewriteAttributes(body, func(attr *hclsyntax.Attribute) hclsyntax.Expression { return attr.Expr })
}

// newReference returns the reference ROOT.NAME.
func newReference(root, name string, at hcl.Range) hcl.Traversal {
	return hcl.Traversal{hcl.TraverseRoot{Name: root, SrcRange: at}, hcl.TraverseAttr{Name: name, SrcRange: at}}
}

func withBody(b *hclsyntax.Block, body *hclsyntax.Body) *hclsyntax.Block {
	other := *b
	other.Body = body
	return &other
}

// annotateErrors appends "This applies to <what>." to each error, in place.
func annotateErrors(diags diag.List, what string) diag.List {
	for _, d := range diags {
		if note := " This applies to " + what + "."; what != "" && d.Severity == hcl.DiagError && !strings.Contains(d.Detail, note) {
			d.Detail += note
		}
	}
	return diags
}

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
