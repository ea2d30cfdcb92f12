package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/event"
)

// checkScheduleWindow returns an error if a script is about to drain another host after the schedule's window has
// ended (Config.BeginBy). Rolling blocks make this check themselves. A host whose work began before a resume is exempt, because
// it must not stay out of service until the next window.
func (s *Series) checkScheduleWindow(b *book) error {
	end := s.e.cfg.BeginBy
	if end.IsZero() || s.e.cfg.Clock.Now().Before(end) {
		return nil
	}
	for _, n := range b.nodes {
		if n.drains() && !n.isInRollingBlock() && !s.wasBegunBeforeResume(n) {
			reason := "the schedule's window has ended, so the next node is left for the next run"
			return &RunError{Status: event.Failed, Reason: reason, postponed: true}
		}
	}
	return nil
}

// wasBegunBeforeResume reports whether an earlier process of the run has drained the task's host, or was cut off there.
func (s *Series) wasBegunBeforeResume(n *node) bool {
	past := s.e.cfg.Past
	if past == nil {
		return false
	}
	pendingUndos := past.Pending // A drain has pending undos until its host is back in service.
	if slices.ContainsFunc(pendingUndos, func(p event.Pending) bool { return p.Step == n.task.Path }) {
		return true
	}
	interruptedChanges := slices.Concat(past.Unknown, past.GoesOn) // Their outcome is unknown, or they may still be running.
	return slices.ContainsFunc(interruptedChanges, func(u event.Unfinished) bool { return slices.Contains(n.hosts, u.Change.Host) })
}
