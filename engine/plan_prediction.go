package engine

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// prediction is embedded in HostPlan, the plan of one task for one host and item. It records how reliable that plan is, and
// which result later tasks can expect. Only the planner and the approval use it.
type prediction struct {
	// footprint says what the task reads and writes. whatItReads is the reading part, in the form that package certainty compares.
	footprint   traits.Footprint
	whatItReads certainty.Reader
	// result holds the certain parts of the task's result, and is nil if there are none.
	result *HostResult
	// resultInCurrentState is the result that a conditional task would have if no earlier task changed the host.
	resultInCurrentState *HostResult
	// guessed says that the plan rests on an assumption about the task's "when", hosts, items or arguments. For example, "when"
	// uses the output of a command that has not run yet. Later tasks must not rely on the changes of such a plan.
	guessed bool
	// argumentsGuessed is set as well if the assumption is about the hosts, items or arguments, and not only about "when".
	// The approval then covers the task, whatever its changes are.
	argumentsGuessed bool
	// plannedArgs are the arguments of a task whose module is not specific to Proxmox. The run compares its own with them.
	plannedArgs any

	// Before a saved plan is applied, it is compared with a new plan, and is stale if they differ. The next three fields serve that
	// comparison if the task uses the output of a read, which is an earlier read-only task. The user declares a read volatile
	// if its output differs every time, as that of `date` does.

	// usesVolatileRead says that the task uses a volatile read, so the values of its changes are not compared.
	usesVolatileRead bool
	// deferredChanges are the changes that a deferred task would make with the current outputs. They are compared, but not shown.
	deferredChanges []module.Change
	// possiblyVolatileReads names the task's reads that are not declared volatile, for the advice after a stale plan.
	possiblyVolatileReads []string

	// itemsUnknown marks the plan that stands for all items of a host.
	itemsUnknown bool
	// replaysFailure says that the error is that of an earlier process of the run.
	replaysFailure bool
	blockPrediction
}

// isDeferred reports whether the task can be planned only when the run reaches it.
func (h HostPlan) isDeferred() bool { return h.Deferred != "" }

// isConditional reports whether the run may find other changes than those listed, because of an earlier task.
func (h HostPlan) isConditional() bool { return h.Condition != "" }

func (h HostPlan) isSkipped() bool { return h.Skipped != "" }

func (h HostPlan) hasError() bool { return h.Error != "" }

// isUnpredictable reports whether the task's changes are unknown or only guessed, so that later tasks cannot rely on
// them.
func (h HostPlan) isUnpredictable() bool { return h.isDeferred() || h.guessed }

// mayChange reports whether the run may make a change for this host and item.
func (h HostPlan) mayChange() bool {
	checkedAgain := h.isConditional() && h.footprint.Writes != traits.Nothing
	return len(withoutQuestions(h.Changes)) > 0 || h.isDeferred() || checkedAgain
}
