package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A command that runs again may overwrite a person's repair, so the plan of a resume must announce it. The plan comes from
// r.predictedResume, a dry run that has to guess the output of commands. The real run may therefore take another branch. This
// file finds the finished changes that would run again there.

// markUnpredictedRepeats sets pastCall.mayRepeat. It applies the rules of Call.Replay to the journal alone.
func (r *reviewer) markUnpredictedRepeats() {
	reviewed := readPast(slices.Concat(r.cfg.Past, entriesIn(r.decisions)))
	var outdated []string // In these scopes, a change runs again for its lost result, and the later changes follow.
	for _, c := range r.recordedCalls {
		if c.Kind != ChangeDone || c.keepsFile || reviewed.staysInCompletedStep(c.Scope) {
			continue
		}
		if r.isResultLost(c) && !slices.Contains(outdated, c.Scope) {
			outdated = append(outdated, c.Scope)
		}
		isOutdated := slices.ContainsFunc(outdated, func(scope string) bool { return r.past.restartsWith(c.Scope, scope) })
		if !r.predictedResume.reaches(c) || r.predictedResume.reusesResultOf(c) {
			c.mayRepeat = isOutdated || reviewed.calls[c.address()].invalidated
		}
	}
}

// staysInCompletedStep reports whether a step around the scope is completed, and has not been reopened.
func (p *past) staysInCompletedStep(scope string) bool {
	return slices.ContainsFunc(p.stepsAround(scope), func(step string) bool {
		_, completed := p.completedAt[step]
		return completed && !p.reopened[step]
	})
}

// skippedCalls returns Review.skipped.
func (r *reviewer) skippedCalls() map[address]bool {
	skipped := map[address]bool{}
	for _, c := range r.recordedCalls {
		skipped[c.address()] = r.shownDecision(c, *r.factsOf(c)).Action == resume.Skip
	}
	return skipped
}
