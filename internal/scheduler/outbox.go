package scheduler

import (
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/schedule"
)

// outboxPrefix cannot begin the name of a schedule.
const outboxPrefix = "outbox@"

func isOutbox(sch schedule.Schedule) bool { return strings.HasPrefix(sch.Name, outboxPrefix) }

// outboxes stand for the work of flushing each cluster's outbox, and that of the hosts without a cluster. They have no
// firings.
func (s *Scheduler) outboxes() []schedule.Schedule {
	all := []schedule.Schedule{{Name: outboxPrefix, Location: time.UTC}}
	for _, c := range s.doc.Site.Clusters {
		all = append(all, schedule.Schedule{Name: outboxPrefix + c.Name, Cluster: c.Name, Location: time.UTC})
	}
	return all
}

// dueOutboxes are those with something to send now. It connects to nothing.
func (s *Scheduler) dueOutboxes() []schedule.Schedule {
	return slices.DeleteFunc(s.outboxes(), func(sch schedule.Schedule) bool {
		return !s.c.Outbox(s.doc, s.site, sch.Cluster, nil).Due()
	})
}
