package runbooks

import (
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// A condition is a compiled `when` attribute. Its evaluate function returns whether it holds or, as an engine.Unknown, why
// that is not known yet. The function is nil if there is no `when`. The fields self, facts and tasks say whether the
// condition depends on the host, on facts and on task results. A task in a block needs both its own and the block's.

// and returns the conjunction of two conditions, each of which is true, false or not known yet. Like &&, it does not
// evaluate inner if c is false.
func (c condition) and(inner condition) condition {
	if inner.evaluate == nil {
		return c
	}
	both := inner
	both.self = c.self || inner.self
	both.facts = c.facts || inner.facts
	both.tasks = slices.Concat(c.tasks, inner.tasks)
	both.evaluate = func(s engine.Scope) (bool, *engine.Unknown, diag.List) {
		holds, unknown, diags := c.evaluate(s)
		switch {
		case holds:
			return inner.evaluate(s)
		case unknown != nil && inner.isFalse(s): // false, whatever c turns out to be
			return false, nil, nil
		}
		return false, unknown, diags
	}
	return both
}

// isFalse reports whether the condition is certainly false. With an empty scope, that means false on every host.
func (c condition) isFalse(s engine.Scope) bool {
	if c.evaluate == nil {
		return false
	}
	holds, unknown, diags := c.evaluate(s)
	return !holds && unknown == nil && !diags.HasErrors()
}
