package replay

import (
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

type dryRunStep struct {
	name        string
	outer       *Scope
	completed   bool
	callsBefore int
}

// VisitStep adds a step to the dry run, if any.
func (s *Scope) VisitStep(name string, completed bool) {
	if dry := s.dryRun; dry != nil {
		dry.steps = append(dry.steps, dryRunStep{name, s, completed, len(dry.calls)})
	}
}

// StepEffect is what a dry run has observed of a step that it has executed.
type StepEffect struct {
	HasResult bool // the step has returned a value, or has set an outer variable
	// IsIncomplete says that the real run may take another branch: the step has used the result of a change that was only planned,
	// or has failed.
	IsIncomplete bool
}

// NoteEffect adds the effect of the scope's step to the dry run, if any. s may be nil.
func (s *Scope) NoteEffect(effect StepEffect) {
	if s != nil && s.dryRun != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.dryRun.stepEffects[s.name] = effect
	}
}

// IsSkipped reports whether --from has skipped a step.
func (l *Log) IsSkipped(step string) bool { return l.past.skipped[step] }

// Postpones reports whether resume --limit leaves a host out.
func (l *Log) Postpones(host string) bool { return slices.Contains(l.cfg.Postponed, host) }

func (p *past) isSkipped(c *pastCall) bool {
	return slices.ContainsFunc(p.outerScopes(c.Scope), func(scope string) bool { return p.skipped[scope] })
}

// placeReview applies --from.
type placeReview struct{ *reviewer }

// continueAtStep applies --from: unfinished steps before the place are skipped, and later calls start over.
func (r placeReview) continueAtStep() (skips []resume.Item, err error) {
	if r.cfg.From == "" {
		return nil, nil
	}
	dry := r.predictedResume
	// task() may be a drain, a gate or a built-in runbook.
	place, err := r.findPlace(func(d Description) bool { return d.Function != "task" || d.IsCommand })
	if err != nil {
		return nil, err
	}
	enclosing := map[string]bool{}
	for s := dry.steps[place].outer; s != nil; s = s.outer {
		enclosing[s.name] = true
		if r.past.itemAround(s.name) != "" {
			return nil, errors.New("the step is inside parallel()")
		}
	}
	for i, step := range dry.steps {
		if i >= place {
			r.addDecisions(Entry{Kind: StepReopened, Scope: step.name})
		} else if !step.completed && !enclosing[step.name] {
			item, err := r.skipStep(step)
			if err != nil {
				return nil, err
			}
			skips = append(skips, item)
		}
	}
	r.recordedCalls = slices.DeleteFunc(r.recordedCalls, r.past.isSkipped)
	for _, c := range r.recordedCalls {
		c.facts.BeforePlace = slices.Contains(dry.calls[:dry.steps[place].callsBefore], dry.reached[c.address()])
		// A completed step with a lost result does not reach its calls.
		inEarlierStep := func(s dryRunStep) bool { return !enclosing[s.name] && r.past.isInside(c.Scope, s.name) }
		isLater := !c.facts.BeforePlace && !slices.ContainsFunc(dry.steps[:place], inEarlierStep)
		c.facts.FromPlace = isLater && !r.log.Postpones(r.describe(c).Host)
	}
	repeatsForAll := func(c *pastCall) bool { return c.facts.FromPlace && r.isFinishedChange(c) && r.describe(c).Host == "" }
	if len(r.cfg.Postponed) > 0 && (len(skips) > 0 || slices.ContainsFunc(r.recordedCalls, repeatsForAll)) {
		return nil, errors.New("that would skip a step or repeat a call for all hosts: omit --limit")
	}
	r.arrangeStartOvers()
	r.updatePrediction()
	_, err = r.findPlace(func(Description) bool { return false })
	return skips, err
}

// skipStep skips an unfinished step for good, unless the rest of the script needs it. If the prediction cannot tell, the user is asked.
func (r placeReview) skipStep(step dryRunStep) (resume.Item, error) {
	effect := r.predictedResume.stepEffects[step.name]
	for s := step.outer; s != nil; s = s.outer {
		if r.past.skipped[s.name] {
			effect = StepEffect{} // only the effect of the skipped step around it counts
		}
	}
	item := resume.Item{Decision: resume.Decision{Action: resume.Skip, Reason: resume.Chosen}, Work: step.name}
	if effect.IsIncomplete {
		item = r.askAboutStep(step.name)
	}
	if effect.HasResult || item.Action == resume.StartOver {
		return item, fmt.Errorf("the step %q cannot be skipped: it returns a value or may set an outer variable", step.name)
	}
	r.addDecisions(Entry{Kind: StepSkipped, Scope: step.name})
	r.past.skipped[step.name] = true
	return item, nil
}

// findPlace returns the index of the step in the prediction. Each change before that step must be skippable.
func (r placeReview) findPlace(skippable func(Description) bool) (int, error) {
	dry := r.predictedResume
	names := lists.Map(dry.steps, func(s dryRunStep) string { return s.name })
	place := slices.Index(names, r.cfg.From)
	if place < 0 {
		return 0, errors.Join(dry.err, fmt.Errorf("the script reaches only the steps %q", names))
	}
	for _, c := range dry.calls[:dry.steps[place].callsBefore] {
		if d := r.descriptions[c.address]; c.wouldChange && !skippable(d) {
			return 0, fmt.Errorf("%s cannot be skipped: it is outside a step, or is a task other than a command", d.Label)
		}
	}
	return place, nil
}
