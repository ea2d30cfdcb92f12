package scheduler

import (
	"slices"

	"github.com/pxrun/pxrun/internal/app/schedule"
)

// The user is notified if a schedule loses several runs in a row (success.go). But not every skipped run is lost: in an upgrade
// in waves, for example, production is meant to wait for the test cluster. This file sorts a skipped run into one of four kinds:
//
//   - SkipLost counts as a lost run.
//   - SkipWaiting counts only once the wait has lasted a day longer than the schedule declares.
//   - SkipPlanned does not count.
//   - SkipUpToDate resets the count, because there was nothing to do.

// classifySkip returns the kind of the worker's run. The result is used only if that run was skipped.
func (w *worker) classifySkip() schedule.Skip {
	if w.inWaitingPeriod { // The schedule follows another one, whose last success is too recent.
		return schedule.SkipWaiting
	}
	if w.skippedByWave != nil {
		return w.skippedByWave.classify(w.sch)
	}
	return schedule.SkipLost
}

// classify handles a run of sch that an upgrade in waves did not let start. skip.rollout lists that upgrade's schedules, one for
// each cluster.
func (skip *waveSkip) classify(sch schedule.Schedule) schedule.Skip {
	waitsForPerson := !skip.isPausedUntilDate() && skip.Held() // For example, somebody must resolve an incident.
	switch {
	case waitsForPerson && skip.rollout.InFirstWave(schedule.Member{Schedule: sch}):
		return schedule.SkipLost
	case waitsForPerson: // A later wave may try to start every hour. If each try counted, it would be stalled after two hours.
		return schedule.SkipWaiting
	case skip.isAlreadyUpgraded(sch):
		return schedule.SkipUpToDate
	}
	return schedule.SkipPlanned // The run waits for the end of a pause, or for another wave, which has its own count.
}

// isPausedUntilDate reports whether the run waits for a schedule whose pause will end by itself.
func (skip *waveSkip) isPausedUntilDate() bool {
	return skip.Hold.Cause == schedule.Paused && slices.ContainsFunc(skip.rollout, func(m schedule.Member) bool {
		return m.Name == skip.Hold.Blocker.Name && !m.Pause.Endless()
	})
}

func (skip *waveSkip) isAlreadyUpgraded(sch schedule.Schedule) bool {
	return slices.ContainsFunc(skip.rollout, func(m schedule.Member) bool { return m.Name == sch.Name && skip.rollout.Stage(m).Done() })
}
