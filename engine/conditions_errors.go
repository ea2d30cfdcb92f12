package engine

import (
	"errors"
	"fmt"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// A task (node) may fail in the plan only because an earlier task has not run yet: it edits a file that an earlier command
// creates. The planner then defers the task instead of failing. cause is the earlier change that may affect the task, or nil.

// mayBeFixed reports whether an earlier change may remove the reason why a task cannot be planned. That applies only to
// general-purpose modules, such as those for commands and files. The modules for Proxmox VE's objects decide it themselves.
func (p *planner) mayBeFixed(n *node, hp *HostPlan, cause *certainty.Change, err error) bool {
	if cause == nil || !n.usesGeneralModule() || errors.As(err, new(*PanicError)) {
		return false
	}
	if n.spec.Purpose == module.Check { // an assertion about facts, or a wait
		return statusOf(err) != event.Unreachable
	}
	// A direct change, such as a command or a write to the task's path, may create exactly what the task lacks. Affects excludes
	// a cause that alters only the facts in the task's expressions. A refusal is the module's own decision, and stands.
	isPlainFailure := statusOf(err) == event.Failed
	return cause.IsDirect() && cause.Affects(hp.whatItReads) && isPlainFailure
}

func (p *planner) describeCurrentFailure(cause *certainty.Change, err error) string {
	return fmt.Sprintf("the task would fail now, and is checked again after task %s: %s",
		p.b.nodes[cause.Task].task.Name, oneLineReason(refusals(err), transport.Explain(err)))
}
