package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// A drain normally requires a healthy cluster. A rollback, however, runs because an update has broken something. This
// file says how its drains treat each kind of damage:
//
//  1. A drained node has dropped out of the cluster: assume that the rollback brings it back.
//  2. A node with running guests has dropped out: start its cluster services first. If they run, and it has not just
//     booted, refuse, because its guests cannot migrate.
//  3. A node's HA agent has stopped: start it first.
//  4. A node has an incident, or its Ceph daemons are down: roll that node back first.
//
// If no node can report the state of the guests, as on a single node whose pmxcfs no longer starts, no drain can be planned.
// But the node that got the update is usually still drained, so the rollback can begin there without that state.

// assumeRejoined treats drained nodes that have dropped out of the cluster as online, because a rollback is about to
// repair them. This only affects the simulation of the drains. The gates read the real state of the cluster.
func (w *world) assumeRejoined(nodes []string) {
	for i, member := range w.Members.Nodes {
		n := w.answers[member.Name] // unlike w.Nodes, this includes nodes that the cluster does not see
		reachable := n != nil && n.Err == nil
		if reachable && w.isStillDrained(member.Name) && slices.Contains(nodes, member.Name) {
			if !member.Online {
				w.disconnected = append(w.disconnected, member.Name)
			}
			w.Members.Nodes[i].Online = true
			w.Nodes[member.Name] = n
		}
	}
}

// isStillDrained reports whether a node that answers has a drain record, and runs only guests that the drain has let stay.
func (w *world) isStillDrained(node string) bool {
	l := w.ledgers[node]
	return l != nil && !slices.ContainsFunc(w.Guests, func(g guest.Guest) bool {
		d, listed := l.Find(g.SID())
		mustLeave := listed && !d.MayRun() || !listed && !l.InPlace
		return mustLeave && w.answers[node].Running[g.ID] != ""
	})
}

// findStoppedMembers returns the nodes that answer, and have left the cluster with their guests because a service has stopped,
// or because they have only just booted.
func (w *world) findStoppedMembers(ctx context.Context, t module.Target, nodes []string) []string {
	if isStandalone := w.Quorate && w.Members != nil && w.Members.Cluster == nil; isStandalone { // Its corosync never runs.
		return nil
	}
	ask := transport.Command{Script: stoppedOrBooting, Argv: []string{strconv.Itoa(int(rejoinLimit.Seconds()))}, Timeout: askTimeout}
	return lists.Filter(nodes, func(node string) bool {
		if n := w.answers[node]; n == nil || n.Err != nil || w.Members.Online(node) || w.isStillDrained(node) {
			return false
		}
		r, _ := members.Try(ctx, t, node, ask)
		return lists.Overlap(strings.Fields(r.Out()), []string{"inactive", "failed", "booting"})
	})
}

const stoppedOrBooting = `systemctl is-active pve-cluster corosync
read -r up _ </proc/uptime && [ "${up%.*}" -lt "$1" ] && echo booting`

// assumeRestarted is assumeRejoined for the nodes whose cluster services the first drain will start.
func (w *world) assumeRestarted(ctx context.Context, t module.Target, r module.Roll) {
	w.restarted = w.findStoppedMembers(ctx, t, nodesAwaitingRollback(t, r))
	for i, member := range w.Members.Nodes {
		if !slices.Contains(w.restarted, member.Name) {
			continue
		}
		w.Members.Nodes[i].Online, w.Nodes[member.Name] = true, w.answers[member.Name]
		w.disconnected = append(w.disconnected, member.Name)
		if r.Planning {
			t.Warn(member.Name, "the node has left the cluster: the rollback first starts its services pve-cluster and corosync")
		}
	}
}

// withoutUnaskable drops what a plan says about the guests of such nodes. Those cannot answer yet, and their drains ask again.
func (w *world) withoutUnaskable(refusals module.Refusals) module.Refusals {
	return slices.DeleteFunc(refusals, func(r *module.Refusal) bool {
		isOfTheirGuest := checks.CheckOf(r.Problem) == "guest" && slices.Contains(w.restarted, r.Host)
		return isOfTheirGuest || len(w.restarted) > 0 && r.Problem == pve.CannotStartProblem("unknown").Name()
	})
}

// rejoinLimit includes a boot, because the watchdog of a node with HA guests may expire before its services are back.
const rejoinLimit = 5 * time.Minute

// planRejoins returns changes that bring those nodes back into the cluster.
func (w *world) planRejoins(ctx context.Context, t module.Target, nodes []string) (changes []module.Change) {
	start := transport.Command{Argv: []string{"systemctl", "start", "pve-cluster", "corosync"}, Mutates: true, Timeout: 2 * time.Minute}
	for _, node := range w.findStoppedMembers(ctx, t, nodes) {
		isMember := func(ctx context.Context) error {
			if len(members.FindOffline(ctx, t, []string{node})) > 0 {
				return errors.New("the other nodes see it as offline")
			}
			if site, err := moves.Read(ctx, t, w.actor); err == nil && site.HA != nil && site.HA.Manager != nil && len(site.HA.Resources) > 0 {
				if err := takesRequest(site.HA.Manager, node, "enable"); err != nil {
					return err
				}
			}
			return runOn(ctx, t, node, "check the quorum", transport.Command{Script: quorumOfPmxcfs, Timeout: askTimeout})
		}
		changes = append(changes, module.Change{
			ID: node + "/rejoin", Host: t.Host().Name, Action: module.Run, Summary: "start the cluster services of " + node,
			Implied: true, Invalidates: func() bool { return true },
			Apply: func(ctx context.Context, t module.Target) error {
				err := runOn(ctx, t, node, "start pve-cluster and corosync", start)
				if err == nil {
					err = t.WaitFor(ctx, module.Condition{Name: node + " is back in the cluster", Check: isMember, Timeout: rejoinLimit, Every: 2 * time.Second})
				}
				if err != nil {
					return fmt.Errorf("%w\n  next: start the services manually. %s", err, undrainedRollbackAdvice(node))
				}
				return nil
			},
		})
	}
	return changes
}

const quorumOfPmxcfs = `[ "$(stat -c %a /etc/pve/local)" = 755 ] || { echo "no quorum" >&2; exit 1; }`

// refuseDisconnectedNodes refuses nodes that answer, but have left the cluster with their guests. Those
// cannot migrate, and would stop with the rollback's reboot.
func (w *world) refuseDisconnectedNodes(nodes []string) (out module.Refusals) {
	for _, member := range w.Members.Nodes {
		n := w.answers[member.Name]
		answers := n != nil && n.Err == nil
		if answers && !member.Online && slices.Contains(nodes, member.Name) {
			out = append(out, &module.Refusal{
				Host: member.Name, Gate: "drain " + member.Name,
				Saw: "the node is reachable but disconnected from the cluster, so its guests cannot migrate", Want: "a member of the cluster",
				Look: "systemctl status corosync pve-cluster",
				Fix:  "run on the node: systemctl start pve-cluster corosync. " + undrainedRollbackAdvice(member.Name),
			})
		}
	}
	return out
}

// undrainedRollbackAdvice tells the user how to roll back a node that cannot be drained.
func undrainedRollbackAdvice(node string) string {
	return "If this fails because of the update, first roll back without a drain. Use a runbook with: " +
		`task "downgrade" "now" { hosts = ["` + node + `"] }`
}

// planHAAgentStarts returns changes that start the stopped HA agents of nodes in service. Without its agent, a node
// does not enter maintenance mode, and HA guests that arrive there are frozen.
func (w *world) planHAAgentStarts(ctx context.Context, t module.Target, nodes []string) (changes []module.Change) {
	if !slices.ContainsFunc(w.Guests, guest.Guest.ByHA) {
		return nil
	}
	ask := transport.Command{Argv: []string{"systemctl", "is-active", "pve-ha-lrm"}, Timeout: askTimeout}
	start := transport.Command{Argv: []string{"systemctl", "start", "pve-ha-lrm"}, Mutates: true, Timeout: 2 * time.Minute}
	for _, node := range nodes {
		drained := w.ledgers[node] != nil
		if drained || !w.Members.Online(node) {
			continue
		}
		if r, _ := members.Try(ctx, t, node, ask); !slices.Contains([]string{"inactive", "failed"}, r.Out()) {
			continue
		}
		changes = append(changes, module.Change{
			ID: node + "/agent", Host: t.Host().Name, Action: module.Run, Summary: "start the HA agent of " + node,
			Implied: true, // the task's approval covers it
			Apply: func(ctx context.Context, t module.Target) error {
				if err := runOn(ctx, t, node, "start pve-ha-lrm", start); err != nil {
					return fmt.Errorf("%w\n  next: start the service manually. %s", err, undrainedRollbackAdvice(node))
				}
				return nil
			},
		})
	}
	if len(changes) > 0 {
		// Plan the drain again once the agents are running.
		changes[len(changes)-1].Invalidates = func() bool { return true }
	}
	return changes
}

// hasCephDaemonDown reports whether an OSD or the monitor of a node is down.
func (w *world) hasCephDaemonDown(node string) bool {
	if w.ceph == nil {
		return false
	}
	monitorDown := slices.Contains(w.monitors(), node) && !w.ceph.Status.InQuorum(node)
	return monitorDown || slices.ContainsFunc(w.ceph.Map.OSDs, func(o ceph.OSD) bool {
		return o.Node() == node && o.In && !o.Up
	})
}

// prioritizeBrokenNodes puts the suspects first, so that they receive no guests while they have the update. Nodes whose Ceph
// daemons are down precede them: until these daemons run again, Ceph tolerates the loss of no other node. The simulation then
// ignores Ceph, and the gates of each drain check it.
func (w *world) prioritizeBrokenNodes(s *rolling.Situation, nodes, suspects []string) {
	if broken := lists.Filter(nodes, w.hasCephDaemonDown); len(broken) > 0 {
		suspects, s.Ceph = broken, nil
		s.Max = rolling.Limit{Count: 1} // one node at a time
	}
	if len(suspects) == 0 {
		return
	}
	for i, n := range s.Nodes {
		s.Nodes[i].Canary = slices.Contains(suspects, n.Name) // canaries go first
	}
}

// courseWithoutClusterState returns the order of the nodes, with an already drained node as the next one.
func courseWithoutClusterState(ctx context.Context, t module.Target, r module.Roll, readErr error) (module.Course, error) {
	waiting := nodesAwaitingRollback(t, r)
	drained := drainedAmong(ctx, t, waiting)
	nodeInProgress := len(r.Away) > 0
	if len(drained) == 0 || nodeInProgress {
		return module.Course{}, readErr
	}
	c := module.Course{Order: lists.AppendNew(slices.Clone(drained), waiting...), Next: drained[:1]}
	c.Impact.Warnings = []string{"No node has quorum and a readable /etc/pve. pxrun applies the guest policies when " +
		drained[0] + " is back."}
	return c, nil
}

// drainWithoutClusterState plans the drain of a node that courseWithoutClusterState has chosen. It only assigns the
// existing drain record to this run.
func drainWithoutClusterState(ctx context.Context, t module.Target, args drainArgs, readErr error) ([]module.Change, error) {
	if !rollbacks.Tolerates(t).NoQuorum {
		return nil, readErr
	}
	record, err := readLedger(ctx, t, t.Host().Name)
	if err != nil || record == nil {
		return nil, readErr
	}
	if record.Run == t.Run() {
		return nil, nil
	}
	record.TakeOver(t.Run())
	record.QuorumLoss = args.QuorumLoss // this run's setting replaces that of the earlier run
	writeRecord := emptying{node: record.Node}.note(*record)
	return []module.Change{writeRecord}, nil
}

// nodesAwaitingRollback returns the nodes whose rollback has not begun. It returns nil if the rolling block is not a
// rollback.
func nodesAwaitingRollback(t module.Target, r module.Roll) (nodes []string) {
	for _, h := range r.Hosts {
		begun := slices.Contains(slices.Concat(r.Away, r.Done, r.Failed), h.Name)
		hasWork := h.Idle == ""
		isRollback := rollbacks.Tolerates(t).BrokenNodes
		if isRollback && hasWork && !begun {
			nodes = append(nodes, h.Name)
		}
	}
	return nodes
}

// drainedAmong returns those of the nodes that have a drain record.
func drainedAmong(ctx context.Context, t module.Target, nodes []string) []string {
	return lists.Filter(nodes, func(node string) bool {
		l, err := readLedger(ctx, t, node)
		return err == nil && l != nil
	})
}
