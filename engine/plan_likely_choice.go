package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// A task that uses a result which only the run knows has two possible plans. The guess lists its changes with the likely results,
// which assume that every planned change is made. The deferral only says that the task is planned during the run, although
// withDeletion still announces a deletion. The first rule that applies chooses between them:
//
//  1. The guess could not be planned. Show its error if the run is bound to fail too, and otherwise defer.
//  2. It has a dangerous change. Show it, however unlikely it is.
//  3. Its arguments are guessed, and it is doubtful, empty or not expected to run. Defer.
//  4. Otherwise show the guess, but as skipped if its condition is expected to be false.
//
// A likely result is doubtful if earlier changes will probably alter it, like the output of a read-only command (a read) that
// follows an installation. In "install a package, read its version, write that to a file", the guess for the file has the old
// version, so rule 3 defers that task.

// chooseGuessOrDeferral returns the plan to show. scope has the certain results, and likely has the likely ones.
func (p *planner) chooseGuessOrDeferral(n *node, s *subject, scope, likely Scope, guess, deferred HostPlan) HostPlan {
	usesDoubtful := p.usesDoubtfulResult(n)
	if usesDoubtful {
		p.doubtful.Store(n.task.Path, true) // Its own result is then doubtful too.
	}
	isTrusted := !usesDoubtful || p.savedPlanPredicts(n, &guess)
	expected := n.evaluate(likely, n.task.When)
	conditionLooksFalse := expected.skip != ""

	// Rule 1.
	if guess.hasError() && isTrusted && expected.runs() && p.willFail(n, s, &guess) {
		guess.Condition = ""
		return guess
	}
	if guess.hasError() || guess.isDeferred() {
		return p.withDeletion(n, scope, deferred)
	}
	guess.result = nil // Later tasks must not take a guessed result as certain.

	// Rule 2.
	if slices.ContainsFunc(guess.Changes, isDangerous) {
		return guess
	}
	// Rule 3.
	isWorthShowing := isTrusted && len(guess.Changes) > 0 && !conditionLooksFalse
	if guess.argumentsUnknown && !isWorthShowing {
		// A read that follows only changes of files often keeps its output. The guess is then kept, unseen and with its secrets
		// masked, so that a saved plan becomes stale if somebody else alters that output.
		if !conditionLooksFalse && p.isDoubtfulOnlyAfterFiles(n) {
			deferred.keepHiddenValues(n, guess.Changes)
			deferred.hiddenChanges = n.shown(guess.Changes, p.e.cfg.Secrets)
		}
		return p.withDeletion(n, scope, deferred)
	}
	// Rule 4.
	handlesFailure := len(n.task.Handles) > 0 // Its condition always looks false, because no plan predicts the run's failures.
	if isTrusted && conditionLooksFalse && !handlesFailure {
		guess.Changes, guess.Skipped, guess.Code = nil, expected.skip, ""
	}
	return guess
}

func (p *planner) usesDoubtfulResult(n *node) bool {
	return slices.ContainsFunc(n.referencedResults(), func(r Ref) bool {
		_, doubtful := p.doubtful.Load(r.Path)
		return doubtful
	})
}

// isDoubtfulOnlyAfterFiles reports whether each doubtful result that a task uses is a read that follows only changes of files.
func (p *planner) isDoubtfulOnlyAfterFiles(n *node) bool {
	return !slices.ContainsFunc(n.referencedResults(), func(r Ref) bool {
		_, doubtful := p.doubtful.Load(r.Path)
		_, afterFiles := p.afterFiles.Load(r.Path)
		return doubtful && !afterFiles
	})
}

// savedPlanPredicts reports whether the saved plan shows what a task does with the likely results. Earlier releases
// trusted more of those results, and a new plan must list the task in the same way to be compared with theirs.
func (p *planner) savedPlanPredicts(n *node, hp *HostPlan) bool {
	saved := p.e.saved[taskHostItem{n.task.Path, hp.Host, hp.Item}]
	if saved == nil || saved.isDeferred() || slices.ContainsFunc(saved.Changes, saved.isAnnouncedDeletion) {
		return false
	}
	// Only a release that trusted the results would have shown either of these.
	showsSkip := saved.isSkipped()
	showsGuessedArguments := hp.argumentsUnknown && len(saved.Changes) > 0
	return showsSkip || showsGuessedArguments
}

// willFail reports whether the planning error of a task that is expected to run must block the plan, because no
// earlier change can fix the error.
func (p *planner) willFail(n *node, s *subject, hp *HostPlan) bool {
	declaresState := n.usesGeneralModule() && n.spec.Purpose == module.State
	if !declaresState || hp.argumentsUnknown || hp.footprint.Reads == traits.Anything {
		return false
	}
	if n.isRescueTask() { // A rescue section may never run.
		return false
	}
	// Widen what the task reads to the whole system, and look for any earlier change that affects it.
	reader := hp.whatItReads
	reader.Reach = traits.System
	return n.task.OnFailure == Stop && p.changed.Affecting(reader, p.comesBefore(n, s.name)) == nil
}
