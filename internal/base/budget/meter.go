package budget

import (
	"fmt"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

const (
	// untimedWork is how many bytes of values an evaluation handles before its clock starts. Ordinary expressions stay below it, so
	// they cannot fail because the process was suspended.
	untimedWork = 16 << 10
	// interruptGrace is how long an evaluation may take although there was an interrupt.
	interruptGrace = time.Second
	// A loop repeats an error for each element: errors count as memory, and only the first are kept.
	errorSize = 512
	maxErrors = 100
)

// meter accounts for one evaluation of one expression.
type meter struct {
	budget  *Budget
	whole   hcl.Range
	held    int64 // size of the values that unfinished nodes have received
	work    int64 // size of all values so far
	started time.Time
	// failure makes every node return an unknown value at once, so loops run out, and try() has no error to catch.
	failure diag.List
}

func (m *meter) run(expr hclsyntax.Expression, scope *hcl.EvalContext) (cty.Value, diag.List) {
	m.whole = expr.Range()
	v, diags := m.element(expr).Value(scope)
	if m.failure != nil {
		return cty.DynamicVal, m.failure
	}
	return v, diags
}

func (m *meter) fail(summary, detail string, at hcl.Range) {
	if m.failure == nil {
		m.failure = diag.Error(summary, detail, at)
	}
}

// fits reports whether a value can be held in addition. If not, the evaluation fails.
func (m *meter) fits(s size, at hcl.Range) bool {
	switch limit := m.budget.limits.Memory; {
	case s.depth > maxNesting:
		m.fail("Nested too deeply", fmt.Sprintf("Lists and objects may be nested up to %d levels. Use a flatter structure.", maxNesting), at)
	case s.hugeNumber:
		m.fail("Number too large", fmt.Sprintf("Numbers may have up to %d digits. Check the calculation, or put the value in quotes if it is a string.", maxDigits), at)
	case s.bytes > limit-m.held:
		m.fail("Value too large", fmt.Sprintf("This expression needs more than %d MiB of memory. Check it for nested loops and for values that "+
			"repeat other values. To send a large file to a host, use the source argument of the file module.", limit>>20), m.whole)
	}
	return m.failure == nil
}

// checkTime fails an evaluation that has run too long or was interrupted.
func (m *meter) checkTime() {
	if m.work < untimedWork {
		return
	}
	if m.started.IsZero() {
		m.started = time.Now()
	}
	switch {
	case time.Since(m.started) >= m.budget.limits.Time:
		m.fail("Evaluation too slow", fmt.Sprintf("This expression did not finish within %s. Check it for nested loops, "+
			"and for calculations that are the same for all elements. Move such calculations into a local value.", m.budget.limits.Time), m.whole)
	case m.budget.interrupted(m.started):
		m.fail(diag.Interrupted, "This expression was still being evaluated.", m.whole)
	}
}

// measured is a node whose value is held until the measured node above it has finished.
type measured struct {
	hclsyntax.ParenthesesExpr
	meter *meter
	// tuple, if set, is the node of whose value this one is an item. Adding the items up spares it a second walk through them.
	tuple *measured
	items itemSum
}

// itemSum is the size of the items that a tuple has received in its present evaluation.
type itemSum struct {
	size
	count int
}

// sizeOf measures the node's value, and counts it as an item.
func (n *measured) sizeOf(v cty.Value, limit int64) size {
	s := size{bytes: elementSize + n.items.bytes, depth: 1 + n.items.depth}
	if v, _ = v.Unmark(); n.items.count == 0 || !v.Type().IsTupleType() || v.Type().Length() != n.items.count {
		s = sizeOf(v, limit)
	}
	if n.tuple != nil {
		sum := &n.tuple.items
		sum.bytes += s.bytes
		sum.depth = max(sum.depth, s.depth)
		sum.count++
	}
	return s
}

func (n *measured) UnwrapExpression() hcl.Expression { return n.Expression }

func (n *measured) Value(scope *hcl.EvalContext) (cty.Value, hcl.Diagnostics) {
	m := n.meter
	if m.checkTime(); m.failure != nil {
		return cty.DynamicVal, nil //nolint:nilerr // the meter reports its failure once, at the end
	}
	before := m.held
	n.items = itemSum{}
	v, diags := n.Expression.Value(scope)
	if m.failure != nil {
		return cty.DynamicVal, nil //nolint:nilerr // the meter reports its failure once, at the end
	}
	diags = diags[:min(len(diags), maxErrors)]
	m.held = before
	s := n.sizeOf(v, m.budget.limits.Memory-before)
	s.bytes += int64(len(diags)) * errorSize
	if !m.fits(s, n.SrcRange) {
		return cty.DynamicVal, nil
	}
	m.held += s.bytes
	m.work += s.bytes
	return v, diags
}
