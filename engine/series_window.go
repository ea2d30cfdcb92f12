package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// outOfTime keeps a script from taking a further host out of service after Config.BeginBy. A rolling block sees to that
// itself.
func (s *Series) outOfTime(b *book, p *Plan) error {
	end := s.e.cfg.BeginBy
	if end.IsZero() || s.e.cfg.Clock.Now().Before(end) || p.Empty() {
		return nil
	}
	for _, n := range b.nodes {
		if _, drains := n.task.Module.(module.Roller); drains && n.block == nil && !s.state.hasBegun(s.e.cfg.RunID, n) {
			reason := "the schedule's window has ended, so the next node is left for the next run"
			return &RunError{Status: event.Failed, Reason: reason, postponed: true}
		}
	}
	return nil
}

// hasBegun reports whether a task of a run has temporary changes in place.
func (s *state) hasBegun(run string, n *node) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.pending, func(p pendingUndo) bool { return p.Run == run && p.Step == n.task.Path })
}
