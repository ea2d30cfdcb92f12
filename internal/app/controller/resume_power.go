package controller

import (
	"context"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// refuseOutdatedPowerOff refuses to continue the shutdown of a cluster if a node has booted since. The outage for which the
// run was meant is then over, and a resume would cause another one.
func (s *session) refuseOutdatedPowerOff(ctx context.Context, store *journal.Store, id string) error {
	record, err := store.Load(id)
	if err != nil {
		return WithJournalExitCode(err)
	}
	last := s.lastChangeOfUnfinishedPowerOff(record.Events)
	host, known := s.doc.Site.Host(last.Host)
	if !known {
		return nil
	}
	nodes := s.together(host)
	booted := wait.All(nodes, maxLooks, func(node string) bool {
		conn, err := s.net.Conn(ctx, node)
		if err != nil {
			return false // The plan reports such a node.
		}
		r, _ := conn.Run(ctx, transport.Command{Script: "cat /proc/uptime", Timeout: time.Minute})
		var uptime float64
		_, err = fmt.Sscan(r.Out(), &uptime)
		return err == nil && uptime < s.c.Now().Sub(last.Time).Seconds()
	})
	for i, node := range nodes {
		if booted[i] {
			return Invalid("run %s cannot be resumed: it would power off the cluster, and %s has booted since the run stopped.\n"+
				"To start the guests: pxrun apply cluster_start%s\nTo power off the cluster again, start a new run.",
				id, node, s.c.Hint(s.req)+ClusterFlag(host.Cluster, len(s.doc.Site.Clusters)))
		}
	}
	return nil
}

// lastChangeOfUnfinishedPowerOff returns the zero event if no such task has begun its changes, or if the task has succeeded.
func (s *session) lastChangeOfUnfinishedPowerOff(events []event.Event) (last event.Event) {
	powersOff := map[string]bool{} // by task
	for _, e := range events {
		switch b := e.Body.(type) {
		case event.StepStarted:
			if m, ok := s.c.Modules.Get(b.Module); ok {
				_, powersOff[e.Step] = m.NewArgs().(module.Urgency)
			}
		case event.ChangeStarted:
			if powersOff[e.Step] {
				last = e
				last.Host = b.Change.Host
			}
		case event.StepDone:
			if e.Step == last.Step && summary.Succeeded(b.Status) {
				last = event.Event{}
			}
		}
	}
	return last
}
