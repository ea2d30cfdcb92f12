package replay

import "maps"

// A resume cannot simply skip a completed Lua step, because the step's function may set variables that later code uses.
// The step is therefore replayed: its function is called, but each call in it only returns its recorded result. If a call
// has no such result, the replay has diverged. The step may then be restarted, which means that its calls are really made.
//
// For example, a script reads a version, a step downloads that version, and a later call fails. The resume retries the read,
// and gets a newer version. The step's download now has other arguments, so its replay diverges, and the step is restarted.
//
// A Scope is a part of the script whose calls run in sequence, such as a step or an item of parallel(). Its field stepReplay is
// set only inside a completed step, and its field past holds what the journal recorded before this resume.

// Divergence is why the function of a completed step cannot be replayed.
type Divergence int

// The reasons.
const (
	notDiverged Divergence = iota
	// Lost says that this controller does not have a recorded result.
	Lost
	// OtherCalls says that the function has come to a call that it did not make before.
	OtherCalls
)

// stepReplay is the state of the replay of one completed step.
type stepReplay struct {
	diverged Divergence
	// passedWork means that a change, an inner step or a parallel has already been replayed. A restart would repeat it.
	passedWork bool
	// gotNewAnswer means that the replay has returned a replaced result: since the step first ran, a resume has stored a newer
	// result (answer) for one of the step's reads.
	gotNewAnswer bool
	step         string // the name of the step
}

// ReplayStep returns the scope for a completed step inside s. If s is itself being replayed, s can no longer be restarted.
func (s *Scope) ReplayStep(name string) *Scope {
	step := s.inner(name)
	step.stepReplay = &stepReplay{step: name}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forbidStepRestart()
	return step
}

// forbidStepRestart notes that the enclosing completed step, if any, has replayed work that a restart would repeat.
// Call it with mu held.
func (s *Scope) forbidStepRestart() {
	if s.stepReplay != nil {
		s.stepReplay.passedWork = true
	}
}

// InCompletedStep reports whether the scope is inside a completed step, where nothing may be done or printed again.
func (s *Scope) InCompletedStep() bool { return s.stepReplay != nil }

// Diverge notes that the function of a completed step cannot be replayed. The first reason counts.
func (s *Scope) Diverge(why Divergence) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stepReplay.diverged == notDiverged {
		s.stepReplay.diverged = why
		if s.dryRun != nil && why == OtherCalls {
			s.dryRun.divergedSteps = append(s.dryRun.divergedSteps, s.stepReplay.step)
		} else if s.dryRun != nil {
			s.dryRun.lostSteps = append(s.dryRun.lostSteps, s.stepReplay.step)
		}
	}
}

// Divergence returns the reason passed to Diverge in the enclosing completed step, or 0.
func (s *Scope) Divergence() Divergence {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stepReplay == nil {
		return notDiverged
	}
	return s.stepReplay.diverged
}

// HasNewAnswer reports whether a read in the replayed step has returned a result that a resume has replaced.
func (s *Scope) HasNewAnswer() bool { return s.stepReplay.gotNewAnswer }

// HasDiverged reports whether there is a Divergence.
func (s *Scope) HasDiverged() bool { return s.Divergence() != notDiverged }

// FollowsRetry reports whether only a retried call can explain why a completed step behaves differently: the run has failed
// since the step was completed, and neither the script nor the results of the step's own reads have changed.
func (s *Scope) FollowsRetry() bool {
	completedAt, found := s.past.completedAt[s.name]
	runFailedSince := found && completedAt < s.past.failedAt
	return runFailedSince && !s.cfg.Edited && !s.HasNewAnswer()
}

// TryRestartStep allows a completed step that has diverged with OtherCalls to restart. It returns false if that would
// repeat work. A restart is safe if the step originally made at most one change, and that change has not been replayed. In the
// example at the top, the replay diverges at the step's only change, so the new download takes the place of the old one.
func (s *Scope) TryRestartStep() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	insideCompletedStep := s.outer.stepReplay != nil
	madeSeveralChanges := s.past.changeCounts[s.name] > 1
	if s.stepReplay.passedWork || insideCompletedStep || madeSeveralChanges {
		return false
	}
	// The function starts again, so its calls must be numbered from 1 again.
	maps.DeleteFunc(s.callCounts, func(at address, _ int) bool { return at.scope == s.name })
	s.restartedSteps[s.name] = true
	return true
}

// RecordedResults returns the results of the calls in a scope and in the scopes inside it, in the order of the journal.
// A result that this controller lacks is "".
func (s *Scope) RecordedResults() (results []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.past.callAt {
		if c != nil && s.past.isInside(c.Scope, s.name) {
			results = append(results, s.valueOf(c.Entry))
		}
	}
	return results
}
