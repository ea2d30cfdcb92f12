package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// Suppose that a runbook installs a package, reads its version with a command, and writes that version to a file. Only the run
// will know the version, so the planner has two ways to show the last task:
//
//   - The guess lists the task's changes, computed from the likely results of the earlier tasks.
//   - The deferral only says that the task is planned during the run.
//
// This file chooses between them. In the example, the command still prints the old version, so the guess would mislead, and the
// task is deferred. A likely result that earlier changes will probably alter, like this one, is called doubtful.

// chooseGuessOrDeferral returns the plan to show for the task n. certain and likely hold the results of the earlier tasks.
// A deferral passes through withDeletion, so that the user still learns if the task deletes something.
func (p *planner) chooseGuessOrDeferral(n *node, s *subject, certain, likely Scope, guess, deferred HostPlan) HostPlan {
	trustsResults := true
	if p.usesDoubtfulResult(n) {
		p.doubtful.Store(n.task.Path, true) // The task's own result is then doubtful too.
		trustsResults = p.savedPlanTrustedResults(n, &guess)
	}
	likelyCall := n.evaluate(likely, n.task.When)
	isLikelySkipped := likelyCall.skip != ""

	// A guess that could not be planned is shown only if the run would fail in the same way.
	if guess.hasError() && trustsResults && likelyCall.runs() && p.errorWillStopRun(n, s, &guess) {
		guess.Condition = "" // The error is shown as certain.
		return guess
	}
	if guess.hasError() || guess.isDeferred() {
		return p.withDeletion(n, certain, deferred)
	}
	guess.result = nil // Later tasks must not take a guessed result as certain.

	// A dangerous change is shown, however unlikely it is.
	if slices.ContainsFunc(guess.Changes, isDangerous) {
		return guess
	}

	// Guessed arguments are worth showing only if they lead to changes that will probably happen.
	expectsChanges := trustsResults && len(guess.Changes) > 0 && !isLikelySkipped
	if guess.argumentsUnknown && !expectsChanges {
		if !isLikelySkipped {
			p.keepGuessForComparison(n, guess.Changes, &deferred)
		}
		return p.withDeletion(n, certain, deferred)
	}

	// Otherwise the guess is shown, as skipped if that is likely. A task that runs after another task's failure keeps its
	// changes, because a plan cannot predict that failure.
	handlesFailure := len(n.task.Handles) > 0
	if trustsResults && isLikelySkipped && !handlesFailure {
		guess.Changes, guess.Skipped, guess.Code = nil, likelyCall.skip, ""
	}
	return guess
}

func (p *planner) usesDoubtfulResult(n *node) bool {
	return slices.ContainsFunc(n.referencedResults(), func(r Ref) bool {
		_, doubtful := p.doubtful.Load(r.Path)
		return doubtful
	})
}

// savedPlanTrustedResults reports whether a saved plan is being applied that has relied on the task's doubtful results, as
// earlier releases of pxrun did. The new plan must then rely on them too, or else the two plans could not be compared.
func (p *planner) savedPlanTrustedResults(n *node, guess *HostPlan) bool {
	saved := p.e.saved[taskHostItem{n.task.Path, guess.Host, guess.Item}]
	if saved == nil {
		return false
	}
	if showsDeferral := saved.isDeferred() || slices.ContainsFunc(saved.Changes, saved.isAnnouncedDeletion); showsDeferral {
		return false
	}
	showsGuessedArguments := guess.argumentsUnknown && len(saved.Changes) > 0
	return saved.isSkipped() || showsGuessedArguments
}

// errorWillStopRun reports whether the run would meet the error of a guess again, and stop there. The planner can be sure of
// that only for a task such as "file", which declares a state and says what it reads.
func (p *planner) errorWillStopRun(n *node, s *subject, guess *HostPlan) bool {
	declaresState := n.usesGeneralModule() && n.spec.Purpose == module.State
	if !declaresState || guess.argumentsUnknown || guess.footprint.Reads == traits.Anything {
		return false
	}
	if n.isRescueTask() || n.task.OnFailure != Stop { // The task may never run, or the run continues after its failure.
		return false
	}
	// An earlier change may fix the error. Look for one in the whole system, and not only in the task's own paths.
	reader := guess.whatItReads
	reader.Reach = traits.System
	possibleFix := p.changed.Affecting(reader, p.comesBefore(n, s.name))
	return possibleFix == nil
}

// keepGuessForComparison stores the guessed changes in a deferral, without showing them. A saved plan then becomes stale if
// somebody else alters a command's output from which they were computed.
//
// It does so only if the doubt is slight: each doubtful result is from a read-only task, before which the run only writes files.
func (p *planner) keepGuessForComparison(n *node, changes []module.Change, deferred *HostPlan) {
	for _, result := range n.referencedResults() {
		_, isDoubtful := p.doubtful.Load(result.Path)
		_, doubtIsSlight := p.afterFiles.Load(result.Path)
		if isDoubtful && !doubtIsSlight {
			return
		}
	}
	deferred.keepHiddenValues(n, changes)                      // the values of a sensitive task
	deferred.hiddenChanges = n.shown(changes, p.e.cfg.Secrets) // the changes without those values, and without secrets
}
