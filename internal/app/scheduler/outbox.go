package scheduler

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/schedule"
)

// outboxPrefix cannot begin the name of a schedule.
const outboxPrefix = "outbox@"

func isOutbox(sch schedule.Schedule) bool { return strings.HasPrefix(sch.Name, outboxPrefix) }

// outboxJobs stand for the work of flushing each cluster's outbox, and that of the hosts without a cluster. They have no
// firings.
func (s *Scheduler) outboxJobs() []schedule.Schedule {
	all := []schedule.Schedule{{Name: outboxPrefix, Location: time.UTC}}
	for _, c := range s.doc.Site.Clusters {
		all = append(all, schedule.Schedule{Name: outboxPrefix + c.Name, Cluster: c.Name, Location: time.UTC})
	}
	return all
}

// dueOutboxes are those with something to send now. It connects to nothing.
func (s *Scheduler) dueOutboxes() []schedule.Schedule {
	return slices.DeleteFunc(s.outboxJobs(), func(sch schedule.Schedule) bool {
		return !s.c.Outbox(s.doc, s.site, sch.Cluster, nil).Due()
	})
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
		w.board.close()
	}
	return s.Close()
}
