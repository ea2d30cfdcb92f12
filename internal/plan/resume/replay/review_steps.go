package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A resume replays a completed Lua step, to restore the variables that the step has set. This file handles two steps for which
// that fails:
//  1. The user has edited the step, so that it makes other calls. The step is reopened: it may then make new calls, and still
//     replays its finished ones.
//  2. The step needs a lost result, and no run has observed its present code, as with the record of an older release. The user
//     is asked. To continue skips the step, and to start over reopens it.

// MaySkipUnobserved reports whether the resume may skip a completed step that may have set an outer variable.
func (s *Scope) MaySkipUnobserved() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if dry := s.dryRun; dry != nil {
		dry.unobservedSteps = append(dry.unobservedSteps, s.name)
		return true
	}
	return slices.Contains(s.cfg.Review.unobserved, s.name)
}

// stepReview decides about the completed steps that cannot be replayed.
type stepReview struct{ *reviewer }

// reopenSteps reopens steps until the prediction finds no more. A reopened step lets it go further, where more steps may differ.
func (r stepReview) reopenSteps() {
	for {
		var steps []string
		if r.cfg.Edited {
			// An old release recorded no calls, so reopening one of its steps would repeat all the step's work.
			steps = lists.Filter(r.predictedResume.divergedSteps, func(step string) bool {
				_, isRecorded := r.past.completedAt[step]
				return isRecorded
			})
		}
		if r.choice == resume.ChoiceStartOver {
			steps = append(steps, r.predictedResume.unobservedSteps...)
		}
		if steps = lists.Without(steps, r.reopenedSteps...); len(steps) == 0 {
			return
		}
		r.reopenedSteps = append(r.reopenedSteps, steps...)
		r.addDecisions(lists.Map(steps, func(step string) Entry { return Entry{Kind: StepReopened, Scope: step} })...)
		r.updatePrediction()
	}
}

// items lists the steps that are skipped unobserved. The plan shows the calls of a reopened step instead.
func (r stepReview) items() []resume.Item {
	return lists.Map(r.predictedResume.unobservedSteps, r.askAboutStep)
}

func (r *reviewer) askAboutStep(step string) resume.Item {
	return resume.Item{Decision: resume.Decide(resume.History{Finished: true, MaySetVariable: true}, r.choice), Work: step}
}
