package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// A run may find nodes that are already drained, by itself or by an interrupted run. This file reads their drain
// records (type ledger), so that the plan continues from that state. A record is "open" while its node is out of
// service. After the node's return to service, the last record is kept as the "closed" one.

// readClusterWithRecords reads the cluster state and each node's drain record. Callers that choose nodes and migration
// targets need the records: without HA, nothing else shows that a drain has left a node out of service.
//
// The nodes in away are not contacted. Cluster-wide reads use another node than avoid, if there is one.
func readClusterWithRecords(ctx context.Context, t module.Target, avoid string, away []string) (*world, error) {
	const withLinks = false
	return readClusterWithOptionalLinks(ctx, t, avoid, away, withLinks)
}

// readClusterForCourse is readClusterWithRecords for a whole rolling block. Only a plan needs corosync's links, to
// preview the gates. In a run, the gates read the links themselves.
func readClusterForCourse(ctx context.Context, t module.Target, block module.Roll) (*world, error) {
	return readClusterWithOptionalLinks(ctx, t, "", slices.Concat(block.Away, block.Failed), block.Planning)
}

func readClusterWithOptionalLinks(ctx context.Context, t module.Target, avoid string, away []string, withLinks bool) (*world, error) {
	// The records share a round trip with the nodes' states, because reading the cluster already uses all four sessions of a connection.
	w, err := lookWith(ctx, t, avoid, away, withLinks, ledgerProbe)
	if err != nil {
		return nil, err
	}
	w.ledgers = map[string]*ledger{}
	w.latest = map[string]*ledger{}
	for _, s := range w.states {
		open, closed, err := drainRecordsOf(s)
		if open != nil {
			w.ledgers[s.Host], w.latest[s.Host] = open, open
		} else if closed != nil {
			w.latest[s.Host] = closed
		}
		if n := w.Nodes[s.Host]; n != nil && n.Err == nil {
			n.Err = err // the node may be out of service, so it is neither drained nor used as a target
		}
	}
	w.addRecordedServers(slices.Collect(maps.Values(w.ledgers))...) // infrastructure guests that a drain has stopped
	return w, nil
}

// drainRecordsOf parses the answer to the ledgerProbe that was sent ahead of a node's state.
func drainRecordsOf(s pve.NodeState) (open, closed *ledger, err error) {
	if len(s.Ahead.Results) == 0 {
		return nil, nil, fmt.Errorf("%s: cannot read %s: %w", s.Host, ledgerFile, cmp.Or(s.Ahead.Err, s.Err))
	}
	return parseLedgers(s.Host, s.Ahead.Results[0])
}

// addEarlierDrains tells the simulation of the remaining drains what earlier drains of these nodes have done: the load
// that each node had, the guests whose HA is suspended, and the original node of each migrated guest.
func (w *world) addEarlierDrains(s *rolling.Situation, nodes []string) {
	s.Displaced = map[int]string{}
	s.Loads = map[string]guest.Load{}
	for _, node := range nodes {
		record := w.ledgers[node]
		if record == nil {
			continue
		}
		if !record.InPlace { // a node that is upgraded in place still has its guests
			s.Loads[node] = record.Load
		}
		s.Suspended = append(s.Suspended, record.SuspendedIDs(w.Site)...)
		for _, g := range w.Guests {
			entry, recorded := record.Find(g.SID())
			movedByDrain := entry.MovesWithoutHA() && entry.To == g.Node
			movedByHA := g.Managed.Service.MaintenanceNode == node
			if recorded && (movedByDrain || movedByHA) {
				s.Displaced[g.ID] = node
			}
		}
	}
}

// awaitEarlierMigrations waits for the migrations that an interrupted drain has begun, and whose guests no longer run on the node.
// A container is down while it is copied, so the node looks empty. After a wait, the cluster must be read again.
func (w *world) awaitEarlierMigrations(ctx context.Context, t module.Target, node string, limit time.Duration) (waited bool, err error) {
	leaving := lists.Filter(w.Guests, func(g guest.Guest) bool {
		_, recorded := w.ledgers[node].Find(g.SID())
		runs, _ := w.Runs(g)
		return recorded && g.Lock == "migrate" && (g.Node != node || !runs)
	})
	if len(leaving) == 0 || !t.Performing() {
		return false, nil
	}
	check := func(ctx context.Context) error {
		tasks, err := gates.ReadMigrations(ctx, t, node)
		for _, g := range leaving {
			if slices.ContainsFunc(tasks, func(task gates.Worker) bool { return task.ID == strconv.Itoa(g.ID) }) {
				waited = true
				return fmt.Errorf("%s is still migrating (check: pvenode task list --source active)", g)
			}
		}
		return err
	}
	if err := check(ctx); !waited {
		return false, err
	}
	return true, members.WhileSeen(ctx, t, nil, node, func(ctx context.Context) error {
		return t.WaitFor(ctx, module.Condition{Name: "the earlier migrations from " + node + " have ended", Check: check, Timeout: limit, Every: 5 * time.Second})
	})
}
