package scheduler

import (
	"context"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Notifications that could not be delivered wait in an outbox. Internal jobs retry them.

func (s *Scheduler) isOutboxDue(j job) bool {
	return s.controller.Outbox(s.doc, s.siteRequest, j.cluster, nil).Due()
}

func (w *worker) flushIfDue(ctx context.Context) {
	if w.outbox.Due() {
		w.outbox.Flush(ctx)
	}
}

// Flush sends the messages of a site that are due, for a caller that does not tick. With none due it reads no secret and
// connects to nothing.
func Flush(ctx context.Context, c *controller.Controller, site controller.Request) error {
	s, err := Load(ctx, c, site)
	if err != nil {
		return err
	}
	due := lists.Filter(s.boardJobs(kindOutbox), s.isOutboxDue)
	if len(due) == 0 {
		return nil
	}
	if s, err = OpenOrOffline(ctx, c, site); err != nil {
		return err
	}
	for _, j := range due {
		w := s.newWorker(j.schedule(), nil)
		w.outbox.Flush(ctx)
		w.board.Close()
	}
	return s.Close()
}
