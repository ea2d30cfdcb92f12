package engine

import (
	"context"
)

// A Lua runbook has no fixed list of tasks. It hands its tasks to a Series one call at a time. To get a plan, the controller
// runs the script on a Series that only plans: a preview. This file starts and ends previews.

// Preview starts a Series that plans the tasks of a script without running them. The caller must call EndPreview, and
// then Begin or Abandon, as after Plan.
func (e *Engine) Preview(ctx context.Context, rb *Runbook) *Series {
	s := e.newSeries(ctx, rb)
	s.previews = true
	s.plan.Script = true
	return s
}

// EndPreview ends a preview whose resulting plan is p. It returns ErrInterrupted if the preview was cut short.
func (s *Series) EndPreview(ctx context.Context, p *Plan) error {
	s.close()
	s.e.addRemedy(p) // the ways to continue if the plan is blocked
	if s.stop.stopped() != nil || ctx.Err() != nil {
		s.e.finishPlan(ctx, nil, s.began) // Without a plan, this ends the run as cancelled.
		return ErrInterrupted
	}
	if s.e.cfg.Command == "plan" { // The run ends here. Other commands go on to apply the plan.
		s.e.finishPlan(ctx, p, s.began)
	}
	return nil
}

// AfterStop registers a function that End calls after the undos of a failed or cancelled series. The function gets a
// read-only Series, with which it can inspect the hosts.
func (s *Series) AfterStop(read func(*Series)) { s.afterStop = read }

// readAfterStop calls that function with a preview. It does not if the process must end at once: after a second interrupt,
// or because it hands the run over to another process.
func (s *Series) readAfterStop(ctx context.Context) {
	if s.afterStop == nil || ctx.Err() != nil || s.stop.interrupts() > 1 || s.e.isHandingOver() {
		return
	}
	reads := s.e.Preview(ctx, &s.rb)
	defer reads.close()
	s.afterStop(reads)
}
