package controller

import (
	"cmp"
	"context"
	"sync"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/journal"
)

// A resume may wait half an hour for a node before its engine starts. If the server has started it, nobody sees its terminal
// or can press Ctrl-C. So it publishes each reason in the run's folder, and heeds a cancellation.

// waitVisibly calls wait, whose calls of announceWait then show on the run's page. A cancellation leaves the run as it was.
func (s *session) waitVisibly(ctx context.Context, run *journal.Run, wait func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	heedCancellation := func() {
		if c, cancelled := run.Cancellation(); cancelled && !c.HandOver {
			cancel(engine.ErrInterrupted)
		}
	}
	cancellable := s.c.Detach != nil && !s.req.unattended() // an automatic resume would only be started again
	if cancellable {
		watching.Go(func() {
			for engine.SystemClock().Sleep(ctx, cancelPoll) == nil {
				heedCancellation()
			}
		})
	}
	s.publishWait = func(reason string) {
		if err := run.BeginResumeWait(journal.ResumeWait{Reason: s.c.Secrets.Redact(reason), Cancellable: cancellable}); err != nil {
			s.c.View.Warn(err.Error())
		}
	}
	err := cmp.Or(wait(ctx), run.EndResumeWait())
	s.publishWait = nil
	heedCancellation() // one may have arrived since the last poll
	return cmp.Or(err, context.Cause(ctx))
}

// announceWait tells the user why the session waits.
func (s *session) announceWait(reason string) {
	s.c.View.Info(reason + " Waiting.")
	if s.publishWait != nil {
		s.publishWait(reason)
	}
}
