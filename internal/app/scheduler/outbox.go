package scheduler

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/schedule"
)

// Notifications that could not be delivered wait in an outbox. Internal jobs retry them: schedules that the site does
// not declare, but for which the timer starts a process like for any other.

// outboxPrefix begins the names of these jobs. The site's own schedules cannot have such a name.
const outboxPrefix = "outbox@"

func isOutbox(sch schedule.Schedule) bool { return strings.HasPrefix(sch.Name, outboxPrefix) }

// outboxJobs returns the internal jobs that flush the outboxes: one per cluster, and one for hosts without a cluster.
// The jobs have no due times.
func (s *Scheduler) outboxJobs() []schedule.Schedule {
	all := []schedule.Schedule{{Name: outboxPrefix, Location: time.UTC}}
	for _, c := range s.doc.Site.Clusters {
		all = append(all, schedule.Schedule{Name: outboxPrefix + c.Name, Cluster: c.Name, Location: time.UTC})
	}
	return all
}

// dueOutboxes returns the outbox jobs that have messages to send now. It connects to no host.
func (s *Scheduler) dueOutboxes() []schedule.Schedule {
	return slices.DeleteFunc(s.outboxJobs(), func(sch schedule.Schedule) bool {
		return !s.controller.Outbox(s.doc, s.siteRequest, sch.Cluster, nil).Due()
	})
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
	due := s.dueOutboxes()
	if len(due) == 0 {
		return nil
	}
	if s, err = OpenOrOffline(ctx, c, site); err != nil {
		return err
	}
	for _, sch := range due {
		w := s.newWorker(sch, nil)
		w.outbox.Flush(ctx)
		w.board.Close()
	}
	return s.Close()
}
