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

// chooseGuessOrDeferral returns the plan to show for the task n. The scope certain has only those results of earlier tasks that
// are sure, and likely also has the predicted ones. The first of the numbered rules that applies decides.
//
// A deferral passes through deferOrAnnounceDeletion, so that the user still learns if the task deletes something.
func (p *planner) chooseGuessOrDeferral(n *node, s *subject, certain, likely Scope, guess, deferred HostPlan) HostPlan {
	isDoubtful := p.usesDoubtfulResult(n)
	if isDoubtful {
		p.doubtful.Store(n.task.Path, true) // The doubt passes on to the tasks that use this task's result.
	}
	trustsGuess := !isDoubtful || p.savedPlanTrustedResults(n, &guess)
	likelyCall := n.evaluate(likely, n.task.When)
	skipReason := likelyCall.skip
	isLikelySkipped := skipReason != ""

	// 1. If the guess has an error that would also stop the run, show that error, without the caveat that marks a guess.
	if guess.hasError() && trustsGuess && likelyCall.runs() && p.errorWillStopRun(n, s, &guess) {
		guess.Condition = ""
		return guess
	}

	// 2. If the guess could not be planned for any other reason, defer the task.
	if guess.hasError() || guess.isDeferred() {
		return p.deferOrAnnounceDeletion(n, certain, deferred)
	}
	guess.result = nil // Later tasks must not take a guessed result as certain.

	// 3. Show a dangerous change, however unlikely it is.
	if slices.ContainsFunc(guess.Changes, isDangerous) {
		return guess
	}

	// 4. A guess about the task's arguments is shown only if it predicts changes that will probably be made. Otherwise the task
	// is deferred, and a plausible guess is stored for detecting a stale plan (see keepGuessForComparison). This rule does not
	// apply if only the task's condition is guessed.
	expectsChanges := trustsGuess && len(guess.Changes) > 0 && !isLikelySkipped
	if guess.argumentsGuessed && !expectsChanges {
		canRevealStalePlan := !isLikelySkipped && !p.usesSeriouslyDoubtfulResult(n)
		if canRevealStalePlan {
			p.keepGuessForComparison(n, guess.Changes, &deferred)
		}
		return p.deferOrAnnounceDeletion(n, certain, deferred)
	}

	// 5. Show the guess, as skipped if that is likely. A task that runs after another task's failure keeps its changes, because
	// a plan cannot predict that failure.
	handlesFailure := len(n.task.Handles) > 0
	if trustsGuess && isLikelySkipped && !handlesFailure {
		guess.Changes, guess.Skipped, guess.Code = nil, skipReason, ""
	}
	return guess
}

func (p *planner) usesDoubtfulResult(n *node) bool {
	return slices.ContainsFunc(n.referencedResults(), func(r Ref) bool {
		_, doubtful := p.doubtful.Load(r.Path)
		return doubtful
	})
}

// usesSeriouslyDoubtfulResult is like usesDoubtfulResult, but ignores slight doubts. The doubt about a read-only task is slight
// if the tasks before it only write files. p.afterFiles has the paths of those read-only tasks.
func (p *planner) usesSeriouslyDoubtfulResult(n *node) bool {
	return slices.ContainsFunc(n.referencedResults(), func(r Ref) bool {
		_, doubtful := p.doubtful.Load(r.Path)
		_, onlyFollowsFileWrites := p.afterFiles.Load(r.Path)
		return doubtful && !onlyFollowsFileWrites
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
	showsGuessedArguments := guess.argumentsGuessed && len(saved.Changes) > 0
	return saved.isSkipped() || showsGuessedArguments
}

// errorWillStopRun reports whether the run would meet the error of a guess again, and stop there. The planner can be sure of
// that only for a task such as "file", which declares a state and says what it reads.
func (p *planner) errorWillStopRun(n *node, s *subject, guess *HostPlan) bool {
	declaresState := n.usesGeneralModule() && n.spec.Purpose == module.State
	if !declaresState || guess.argumentsGuessed || guess.footprint.Reads == traits.Anything {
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

// keepGuessForComparison stores the guessed changes in a deferral, where the user does not see them. If the plan is saved, and
// somebody else then alters the output from which they were computed, the saved plan is refused as stale.
func (p *planner) keepGuessForComparison(n *node, changes []module.Change, deferred *HostPlan) {
	deferred.keepHiddenValues(n, changes) // The values of a sensitive task are stored separately.
	deferred.deferredChanges = n.shown(changes, p.e.cfg.Secrets)
}
