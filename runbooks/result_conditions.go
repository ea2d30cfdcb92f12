package runbooks

import (
	"fmt"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// `failed_when = result.exit > 1` and changed_when read the result of their own command. But a task's arguments are
// evaluated before the command runs. So this file wraps these expressions: they evaluate to a traits.Condition, a
// callback that the module calls with the result.

const resultName = "result"

func commandResultValue(r traits.CommandResult) cty.Value {
	return cty.ObjectVal(map[string]cty.Value{
		"exit": cty.NumberIntVal(int64(r.Exit)), "stdout": cty.StringVal(r.Stdout), "stderr": cty.StringVal(r.Stderr),
	})
}

func commandResultType() cty.Type { return commandResultValue(traits.CommandResult{}).Type() }

// forArgument returns the scope for one argument of a module. In a condition, the scope includes `result`, which
// is declared in the same way as the iterator of a loop.
func (sc scope) forArgument(f *schema.Field) scope {
	if f.Type == traits.ConditionType {
		sc.iterators = map[string]*shape{resultName: shapeOf(commandResultType())}
	}
	return sc
}

// withResultConditions returns a body whose conditions evaluate to a traits.Condition.
func (l *loader) withResultConditions(body *hclsyntax.Body, moduleArgs *schema.Body) *hclsyntax.Body {
	for name := range body.Attributes {
		if f, found := moduleArgs.Field(name); !found || f.Type != traits.ConditionType {
			continue
		}
		body = cloneBody(body)
		attr := body.Attributes[name]
		attr.Expr = &resultCondition{Expression: attr.Expr, name: name, source: l.src.excerpt(attr.Expr.Range())}
	}
	return body
}

// resultCondition is an expression whose evaluation waits for the result of a command.
type resultCondition struct {
	hclsyntax.Expression
	name, source string
}

// Value returns a traits.Condition that captures ctx, for the module to evaluate when the command has finished. The
// value is unknown while any reference other than `result` is unknown.
func (c *resultCondition) Value(ctx *hcl.EvalContext) (cty.Value, hcl.Diagnostics) {
	// A trial with an unknown result finds mistakes early. A condition such as `changed_when = false` already has its value
	// then, and needs no callback.
	v, diags := c.evaluate(ctx, cty.UnknownVal(commandResultType()))
	if diags.HasErrors() || v.IsKnown() {
		return v, diags
	}
	callback := &traits.Condition{Source: c.source, Evaluate: func(r traits.CommandResult) (bool, error) { return c.decide(ctx, r) }}
	for _, reference := range c.Variables() {
		if reference.RootName() == resultName {
			// Any reference other than result.exit needs the command's stdout or stderr.
			if attribute, _ := step(reference, 1); attribute != "exit" {
				callback.UsesOutput = true
			}
		} else if value, problems := reference.TraverseAbs(ctx); !problems.HasErrors() && !value.IsWhollyKnown() {
			return cty.DynamicVal, nil
		}
	}
	return callback.Value(), nil
}

func (c *resultCondition) evaluate(outer *hcl.EvalContext, result cty.Value) (cty.Value, diag.List) {
	v, diags := c.Expression.Value(withName(outer, resultName, result))
	if diags.HasErrors() {
		return cty.DynamicVal, diags
	}
	v, _ = v.Unmark()
	answer, err := convert.Convert(v, cty.Bool)
	if err != nil {
		detail := fmt.Sprintf("%s must be true or false, not %s. Write one expression without quotes, such as result.exit > 1.", c.name, describe(v))
		return cty.DynamicVal, diag.Error("Invalid condition", detail, c.Range())
	}
	return answer, nil
}

func (c *resultCondition) decide(ctx *hcl.EvalContext, r traits.CommandResult) (bool, error) {
	v, diags := c.evaluate(ctx, commandResultValue(r))
	switch {
	case diags.HasErrors(): // as text: this is a failure of the task, not an invalid site
		return false, fmt.Errorf("%s cannot be evaluated: %s", c.name, clean(diags).Error())
	case v.IsNull() || !v.IsKnown():
		return false, fmt.Errorf("%s is neither true nor false", c.name)
	}
	return v.True(), nil
}
