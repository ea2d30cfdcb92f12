package runbooks

import (
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// The `rescue` and `always` sections of a block run after a step in the block's body has failed. That must not bypass an
// approval or the safeguards of node maintenance, so such a block has five rules:
//
//  1. It contains no checkpoint.
//  2. It does not rescue a rolling block or a built-in runbook.
//  3. It starts neither of these in `rescue` or `always`.
//  4. Inside a rolling block, it does not contain the tasks that the rolling block runs itself.
//  5. It does not rescue a task on which the safety of a drained node depends.

// checkSections reports the first of the rules that the block b breaks.
func (bu *builder) checkSections(b *hcl.Block, pos position, body, rescue, always []engine.Step) {
	const summary = "Step not allowed in this block"
	all := slices.Concat(body, rescue, always)
	isCheckpoint := func(s engine.Step) bool { _, is := s.(*engine.Checkpoint); return is }
	switch {
	case slices.ContainsFunc(all, isCheckpoint): // rule 1
		bu.l.report(diag.Error(summary, "apply_runbook needs a separate approval, so it cannot be in a block "+
			"with \"rescue\" or \"always\".", b.DefRange))
	case len(rescue) > 0 && bu.hasRollingOrBuiltIn(body): // rule 2
		bu.l.report(diag.Error(summary, "The failure of a rolling block or a built-in runbook cannot be rescued, because the failure may leave a "+
			"host out of service. Use an \"always\" block to clean up after the failure. "+
			"Alternatively, use \"rescue\" inside the rolling block or inside a hook.", b.DefRange))
	case bu.hasRollingOrBuiltIn(slices.Concat(rescue, always)): // rule 3
		bu.l.report(diag.Error(summary, "A rolling block or a built-in runbook must not start after a failure, so it cannot be in "+
			"\"rescue\" or \"always\" blocks. Put this step after the block.", b.DefRange))
	case pos.rolling != nil && slices.ContainsFunc(tasksIn(all...), isRunByRollingBlock): // rule 4
		bu.l.report(diag.Error(summary, "The rolling block decides when the \"drain\", \"node_healthy\" and \"release\" tasks run. "+
			"Move these tasks out of this block.", b.DefRange))
	case len(rescue) > 0: // rule 5
		for _, t := range tasksIn(body...) {
			bu.checkMayFail(t, pos.rolling)
		}
	}
}

func (bu *builder) hasRollingOrBuiltIn(steps []engine.Step) bool {
	// Procedure is the path of the built-in runbook around a task, or "". bu.procedure is that path for the block itself.
	fromCalledBuiltIn := func(t *engine.Task) bool { return t.Procedure != bu.procedure }
	return len(engine.RollingBlocks(steps)) > 0 || slices.ContainsFunc(tasksIn(steps...), fromCalledBuiltIn)
}

// isRunByRollingBlock recognizes the tasks that take a node out of service and back: drain, node_healthy and release.
func isRunByRollingBlock(t *engine.Task) bool { return t.Module.Spec().Serves }

// checkMayFail applies rule 5 to a task whose failure would be rescued or ignored. rolling is the enclosing rolling
// block, or nil. That block does not have all its steps yet, so the check is deferred until the runbook is built.
func (bu *builder) checkMayFail(t *engine.Task, rolling *engine.Rolling) {
	bu.checks = append(bu.checks, func() {
		if maintenanceDependsOn(t, rolling) {
			bu.l.report(diag.Error("Failure cannot be ignored or rescued", fmt.Sprintf("During node maintenance, the run cannot ignore "+
				"a failure of %s. To continue with the other nodes, set on_node_failure in the rolling block.", t.Module.Spec().Name), t.Range))
		}
	})
}

// maintenanceDependsOn reports whether the work on a node is safe only if the task succeeds.
func maintenanceDependsOn(t *engine.Task, rolling *engine.Rolling) bool {
	spec := t.Module.Spec()
	isGate := traits.Of(t.Module).Guards && spec.Name != "assert"
	isMaintenanceStep := spec.Purpose == module.Procedure
	blockDrains := rolling != nil && slices.ContainsFunc(tasksIn(rolling), taskDrainsNode)
	return isRunByRollingBlock(t) || (blockDrains && (isGate || isMaintenanceStep))
}

func taskDrainsNode(t *engine.Task) bool {
	_, drains := t.Module.(module.Roller)
	return drains
}
