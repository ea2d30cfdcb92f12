package controller

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/records"
	"github.com/pxrun/pxrun/internal/base/humanize"
)

// Before a run is resumed or its changes are reverted, no other controller may be working on it. A working controller
// keeps renewing a heartbeat in the run's record on the nodes. In the local copy of such a record, Remote.LiveUntil is
// the time at which the heartbeat expires; Remote is nil for this controller's own journals.
//
// A fresh heartbeat proves nothing, since the controller may have died a moment ago. So pxrun watches it: if it expires,
// the run is free, and if it is renewed, the run is still active.

// syncJournal fetches the newest journal of a run, and fails if another controller still works on it. wanted selects the
// records to copy, and must include the run.
func (s *session) syncJournal(ctx context.Context, store *journal.Store, id string, wanted func(string) bool) (journal.Info, error) {
	record, err := store.Load(id)
	if err != nil {
		return journal.Info{}, WithJournalExitCode(err)
	}
	// Ask the hosts that the run has used, and the other nodes of their clusters.
	usedHosts := Selection{RunsAndHosts: slices.Concat(record.History.Hosts, record.History.Looked)}
	nodes := s.hostsWithRecords()
	nodes.Hosts = usedHosts.affectedHosts(store, s.doc.Site, record.History.Pending)
	if onNodes := record.Generation > 0; !onNodes { // no other controller can have the run
		return record.Info, nil
	}
	return s.pullUntilHeartbeatExpires(ctx, store, id, nodes, wanted)
}

// pullUntilHeartbeatExpires pulls the run's record repeatedly, and fails if its heartbeat is renewed. Unreadable nodes
// are ignored, because the lease still protects them.
func (s *session) pullUntilHeartbeatExpires(
	ctx context.Context, store *journal.Store, id string, nodes records.Nodes, wanted func(string) bool,
) (journal.Info, error) {
	var first *journal.Remote // the first heartbeat seen
	for {
		if err := s.pullRecords(ctx, nodes, wanted); err != nil && !isInconclusive(err) {
			return journal.Info{}, err
		}
		info, err := store.Info(id)
		mayBeAlive := err == nil && info.Remote != nil && s.c.Now().Before(info.Remote.LiveUntil)
		if !mayBeAlive {
			return info, err
		}
		if first == nil {
			first = info.Remote
			s.c.View.Info(fmt.Sprintf("run %s of %s was active a moment ago: waiting up to %s to check whether it is still running",
				id, info.LastBy(), humanize.Duration(first.LiveUntil.Sub(s.c.Now()))))
		}
		renewed := info.Remote.LiveUntil.Sub(first.LiveUntil) > heartbeatJitter
		if renewed {
			return info, Fail(engine.ExitRefused,
				fmt.Errorf("run %s is still running: %s is working on it\nSee: pxrun runs show %s%s", id, info.LastBy(), id, s.c.Flags))
		}
		if err := engine.SystemClock().Sleep(ctx, restartEvery); err != nil {
			return info, err
		}
	}
}

// heartbeatJitter is by how much two readings of the same heartbeat may differ.
const heartbeatJitter = 10 * time.Second
