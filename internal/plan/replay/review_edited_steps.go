package replay

// Suppose that the user adds a call to a Lua step that the run has already completed, and then resumes. A completed step may
// only replay its recorded calls. So r.predictedResume, the dry run that predicts the resume, aborts the step at the new call
// and lists it as diverged. This file reopens such a step: it may then make new calls, and still replays its finished ones.

// reopenEditedSteps reopens the diverged steps of an edited script, until the prediction finds no more of them.
func (r *reviewer) reopenEditedSteps() {
	if !r.cfg.Edited {
		return
	}
	reopened := map[string]bool{}
	for { // a reopened step lets the next dry run go further, where more steps may differ
		before := len(reopened)
		for _, step := range r.predictedResume.divergedSteps {
			// An old release recorded no calls, so reopening one of its steps would repeat all the step's work.
			if _, recorded := r.past.completedAt[step]; recorded && !reopened[step] {
				reopened[step] = true
				r.addDecisions(Entry{Kind: StepReopened, Scope: step})
			}
		}
		if len(reopened) == before {
			return
		}
		r.updatePrediction()
	}
}
