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
	// result holds the certain parts of the task's result, and is nil if there are none. found is the result that a
	// conditional task would have in the host's current state.
	result, resultInCurrentState *HostResult
	// guessed says that the task's condition, hosts, items or arguments are not known, so that later tasks must not build on
	// its changes. argumentsUnknown says that the approval therefore covers the task as a whole.
	guessed, argumentsUnknown bool
	// plannedArgs are the arguments with which the changes of a general task were planned.
	plannedArgs any
	// usesVolatileRead says that the changes use a volatile read, so that a saved plan does not compare their values.
	usesVolatileRead bool
	// hiddenChanges are the changes that a deferred task would make with the current outputs of earlier reads. They are not
	// shown, and are used only to compare with a saved plan.
	hiddenChanges []module.Change
	// possiblyVolatileReads are the names of the reads that the task uses, and that could be declared as volatile.
	possiblyVolatileReads []string
	// itemsUnknown marks the plan that stands for all items of a host.
	itemsUnknown bool
	// replaysFailure says that the error is that of an earlier process of the run.
	replaysFailure bool
	blockPrediction
}

// isUnpredictable reports whether the task's changes are unknown or only guessed, so that later tasks cannot rely on
// them.
func (h HostPlan) isUnpredictable() bool { return h.Deferred != "" || h.guessed }

// mayChange reports whether the run may make a change for this host and item.
func (h HostPlan) mayChange() bool {
	checkedAgain := h.Condition != "" && h.footprint.Writes != traits.Nothing
	return len(acts(h.Changes)) > 0 || h.Deferred != "" || checkedAgain
}
