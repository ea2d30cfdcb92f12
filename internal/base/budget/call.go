package budget

import (
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// largeArguments is the size of arguments from which one call may take long: distinct() and toset() compare all pairs of elements.
const largeArguments = 1000 * elementSize

// call is a function call that is refused in advance if its result would not fit.
type call struct {
	*hclsyntax.FunctionCallExpr
	meter *meter
}

// evaluated is an argument that has its value already.
type evaluated struct {
	hclsyntax.Expression
	value cty.Value
	diags hcl.Diagnostics
}

func (e *evaluated) Value(*hcl.EvalContext) (cty.Value, hcl.Diagnostics) { return e.value, e.diags }

func (c *call) Value(scope *hcl.EvalContext) (cty.Value, hcl.Diagnostics) {
	if c.Name == "try" || c.Name == "can" { // they evaluate their arguments themselves
		return c.FunctionCallExpr.Value(scope)
	}
	m, ready := c.meter, *c.FunctionCallExpr
	before := m.held
	ready.Args = make([]hclsyntax.Expression, len(c.Args))
	args := make(arguments, len(c.Args))
	for i, arg := range c.Args {
		v, diags := arg.Value(scope)
		ready.Args[i], args[i] = &evaluated{arg, v, diags}, v
	}
	if last := len(args) - 1; c.ExpandFinal {
		args = append(args[:last], args.list(last)...)
	}
	if m.failure != nil || !m.fits(estimate(c.Name, args, m.budget.limits.Memory), c.Range()) {
		return cty.DynamicVal, nil //nolint:nilerr // the meter reports its failure once, at the end
	}
	if m.held-before < largeArguments {
		return ready.Value(scope)
	}
	return m.await(&ready, scope)
}

// await waits for a call as long as the budget allows. A function cannot be cancelled: one that is abandoned runs to its end, or to
// the end of the process, and shares nothing with the meter.
func (m *meter) await(ready *hclsyntax.FunctionCallExpr, scope *hcl.EvalContext) (cty.Value, hcl.Diagnostics) {
	done := make(chan evaluated, 1)
	go func() {
		v, diags := ready.Value(scope)
		done <- evaluated{value: v, diags: diags}
	}()
	poll := time.NewTicker(100 * time.Millisecond)
	defer poll.Stop()
	for m.checkTime(); m.failure == nil; m.checkTime() {
		select {
		case result := <-done:
			return result.value, result.diags
		case <-poll.C:
		}
	}
	return cty.DynamicVal, nil
}
