package controller

import (
	"context"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
)

// The summary of a run and `pxrun status` say in which state an upgrade has left each node, such as drained or half
// installed. The best source is the node itself, with its drain record. The journal gives the last known state of a
// node that cannot be read.

// statesWithin is how long the end of a run waits for a node's state.
const statesWithin = 10 * time.Second

// readNodeStates returns the states of the clusters in which the run has drained a node. The journal is enough after a
// success. After a failure only the nodes know how far a change has come.
func (s *session) readNodeStates(ctx context.Context, status event.Status) (all nodestate.Nodes) {
	if s.run == nil {
		return nil
	}
	for _, cluster := range s.doc.Site.Clusters {
		states := recordedStates(s.run.History(), cluster.Nodes)
		if len(states) == 0 && !summary.Succeeded(status) && s.beganWithUnfinishedNode(cluster.Nodes) {
			// This run has drained nothing, but may have failed on an earlier run's node. The placeholders are read below.
			states = lists.Map(cluster.Nodes, func(name string) nodestate.Node { return nodestate.Node{Name: name, State: nodestate.Unknown} })
		}
		hasUnfinishedRun := func(n nodestate.Node) bool { return n.Run != "" }
		unfinished := !summary.Succeeded(status) || slices.ContainsFunc(states, hasUnfinishedRun)
		if len(states) > 0 && unfinished && ctx.Err() == nil {
			states = s.refreshNodeStates(ctx, states)
		}
		all = append(all, states...)
	}
	return all
}

// recordedStates are the states that a run's journal gives. A guest counts as down while its start is pending.
func recordedStates(h event.History, nodes []string) nodestate.Nodes {
	states := h.Nodes.List(nodes)
	for i, n := range states {
		var down []string
		for _, start := range lists.Filter(h.Pending, startsGuestOn(n.Name)) {
			if isShutDown := start.Undo.State != ""; isShutDown {
				down = append(down, start.Undo.Guest.Guest)
			}
		}
		states[i].Down = humanize.Few(down, nodestate.MostGuests)
	}
	return states
}

// beganWithUnfinishedNode reports whether this run has begun and has a rolling block, and another run has left one of the nodes
// drained, or upgraded with its soak or the tasks between nodes pending.
func (s *session) beganWithUnfinishedNode(nodes []string) bool {
	if !s.run.History().Began || len(s.run.Meta().Blocks) == 0 {
		return false
	}
	for _, h := range s.run.History().Terms.Hosts {
		if h.Unclosed && slices.Contains(nodes, h.Host) && slices.Contains(s.book.UpgradedNodes(), h.Host) {
			return true
		}
	}
	left := s.pendingUndosOfOtherRuns(s.run)
	return slices.ContainsFunc(nodes, func(node string) bool { return hasDrain(left, node) })
}

// refreshNodeStates reads the states from the nodes themselves. lastKnown are those from the journal.
func (s *session) refreshNodeStates(ctx context.Context, lastKnown nodestate.Nodes) nodestate.Nodes {
	bounded, cancel := context.WithTimeout(ctx, statesWithin)
	defer cancel()
	facts := wait.All(lastKnown, 64, func(n nodestate.Node) drainrecord.Facts {
		return drainrecord.ReadFacts(bounded, n.Name, s.net.Conn)
	})
	if ctx.Err() != nil {
		return lastKnown
	}
	return drainrecord.States(facts, lastKnown, s.run.ID())
}

// lastKnownStates serves `pxrun status`. For each drained node whose state is unknown in fromNodes, it takes the state from
// the journal of the run that drained the node. The newest drain comes first.
func (m *Monitor) lastKnownStates(fromNodes nodestate.Nodes, pendingUndos []event.Pending) (known nodestate.Nodes) {
	for _, p := range slices.Backward(pendingUndos) {
		node := p.Undo.Host
		if !isDrain(p) || fromNodes.Of(node).State != nodestate.Unknown {
			continue
		}
		store, err := m.c.Store()
		if err != nil {
			break // the state stays unknown
		}
		if record, err := store.Load(p.Run); err == nil {
			known = append(known, recordedStates(record.History, []string{node})...)
		}
	}
	return known
}

func startsGuestOn(node string) func(event.Pending) bool {
	return func(p event.Pending) bool { return startsGuest(p) && p.Subject() == node }
}

// startsGuest reports whether an undo starts a guest. An undo whose From and To nodes differ migrates the guest instead.
func startsGuest(p event.Pending) bool {
	return p.Undo.Guest != nil && p.Undo.Guest.From == p.Undo.Guest.To
}
