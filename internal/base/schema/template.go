package schema

import (
	"context"
	"fmt"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/budget"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
	"github.com/zclconf/go-cty/cty/function"
)

// RenderTemplate fills in an HCL template: ${…} for values, %{ for … } and %{ if … } for control. vars is an object
// whose attributes are the names in scope. The result is sensitive when anything secret went into it.
func RenderTemplate(ctx context.Context, name, src string, vars cty.Value, functions map[string]function.Function) (secret.Text, error) {
	if diags := budget.CheckTemplate([]byte(src), name); diags != nil {
		return secret.Text{}, templateError(diags)
	}
	expr, diags := hclsyntax.ParseTemplate([]byte(src), name, hcl.InitialPos)
	if diags.HasErrors() {
		return secret.Text{}, templateError(diags)
	}
	scope, err := templateScope(vars)
	if err != nil {
		return secret.Text{}, fmt.Errorf("%s: %w", name, err)
	}
	v, diags := budget.New(ctx, budget.Default()).Evaluate(expr, &hcl.EvalContext{Variables: scope, Functions: functions})
	if diags.HasErrors() {
		return secret.Text{}, templateError(diags)
	}
	hidden := secret.Is(v)
	v, _ = v.UnmarkDeep()
	if !v.IsWhollyKnown() {
		return secret.Text{}, fmt.Errorf("%s: the template uses a value that is known only after earlier tasks have run", name)
	}
	text, err := convert.Convert(v, cty.String)
	if err != nil || text.IsNull() {
		return secret.Text{}, fmt.Errorf("%s: the template produces %s, not a string", name, describe(v))
	}
	if hidden {
		return secret.Hidden(text.AsString()), nil
	}
	return secret.Plain(text.AsString()), nil
}

func templateScope(vars cty.Value) (map[string]cty.Value, error) {
	scope := map[string]cty.Value{}
	if isNull(vars) {
		return scope, nil
	}
	whole, marks := vars.Unmark()
	if t := whole.Type(); !whole.IsKnown() || !t.IsObjectType() && !t.IsMapType() {
		return nil, fmt.Errorf("the variables must be an object, not %s", describe(whole))
	}
	for it := whole.ElementIterator(); it.Next(); {
		k, v := it.Element()
		scope[k.AsString()] = v.WithMarks(marks)
	}
	return scope, nil
}

// templateError keeps place and text of each problem. Values are left out: they may be secret.
func templateError(diags hcl.Diagnostics) error {
	var lines []string
	for _, d := range diags {
		if d.Severity != hcl.DiagError {
			continue
		}
		if d.Summary == diag.UnknownVariable {
			d.Detail += " A template can use only the vars of its task: pass vars = { x = var.x } and write ${x}. For a literal ${ write $${."
		}
		at := ""
		if d.Subject != nil {
			at = fmt.Sprintf("%s:%d: ", d.Subject.Filename, d.Subject.Start.Line)
		}
		lines = append(lines, at+d.Summary+": "+d.Detail)
	}
	return fmt.Errorf("%s", strings.Join(lines, "\n"))
}
