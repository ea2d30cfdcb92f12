package controller

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/modules/upgrade"
)

// `pxrun release` must start the guests that went down with a drained node. Most have their own undo in a journal, but
// guests with the policy "leave" and those of a lost journal have none. Normally the node's last undo, which returns it to
// service, starts them. That is not enough in two cases, for which this file derives undos from the node's drain record:
//
//  1. The node is unfit for service, so its last undo does not run.
//  2. Such a guest is a server, for example for storage, and must start before the guests that have their own undos.

// addMissingGuestStarts returns the scope's undos, plus the derived starts.
func (s *session) addMissingGuestStarts(ctx context.Context, scope releaseScope, unfit unfitNodes) []event.Pending {
	undos := scope.undos
	for _, f := range scope.drained {
		n, isUnfit := lists.Find(unfit, func(n unfitNode) bool { return n.name == f.Node })
		mayRunOnUnfitNode := n.permits // a filter for undos
		serverIsDown := slices.ContainsFunc(f.Record.Servers(), drainrecord.Guest.DownWithNode)
		serverMustStartFirst := serverIsDown && slices.ContainsFunc(undos, startsGuestOn(f.Node))
		switch {
		case isUnfit && mayRunOnUnfitNode == nil: // no undo may run for this node
		case isUnfit:
			starts, order := s.readStarts(ctx, f.Node)
			undos = mergeStarts(undos, lists.Filter(starts, mayRunOnUnfitNode), f.Node, order)
		case serverMustStartFirst:
			starts, order := s.readStarts(ctx, f.Node)
			undos = mergeStarts(undos, starts, f.Node, order)
		}
	}
	return undos
}

// startsGuest reports whether an undo starts a guest. An undo whose From and To nodes differ migrates the guest instead.
func startsGuest(p event.Pending) bool {
	return p.Undo.Guest != nil && p.Undo.Guest.From == p.Undo.Guest.To
}

func startsGuestOn(node string) func(event.Pending) bool {
	return func(p event.Pending) bool { return startsGuest(p) && p.Subject() == node }
}

// readStarts derives starts from a node's drain record. It also returns the names of all guests, in their start order.
func (s *session) readStarts(ctx context.Context, node string) (starts []event.Pending, order []string) {
	conn, err := s.net.Conn(ctx, node)
	if err != nil {
		return nil, nil
	}
	site, err := guest.Read(ctx, node, conn)
	if err != nil {
		s.c.View.Warn("stopped guests may stay down: " + err.Error())
		return nil, nil
	}
	f := drainrecord.ReadFacts(ctx, node, s.net.Conn)
	for _, start := range upgrade.StartUndos(f, site) {
		starts = append(starts, event.Pending{ID: node + "/start/" + start.Guest.Guest, Undo: start})
	}
	drainrecord.OrderServers(site, nil, f.Record) // edits the start order in site, so that the record's servers come first
	return starts, lists.Map(slices.SortedStableFunc(slices.Values(site.Guests), guest.StartOrder), guest.Guest.String)
}

// mergeStarts adds the derived starts that undos lack, and gives all starts on a node one order. Undos run from last to
// first. The starts run where the first start of a journal would have run, or else before all other undos.
func mergeStarts(undos, derived []event.Pending, node string, order []string) []event.Pending {
	isStart := startsGuestOn(node)
	starts := lists.Filter(undos, isStart)
	for _, p := range derived {
		if !slices.ContainsFunc(starts, func(q event.Pending) bool { return q.Undo.Guest.Guest == p.Undo.Guest.Guest }) {
			starts = append(starts, p)
		}
	}
	rank := func(p event.Pending) int { return slices.Index(order, p.Undo.Guest.Guest) }
	slices.SortStableFunc(starts, func(a, b event.Pending) int { return rank(b) - rank(a) })
	end := len(undos)
	for i, p := range undos {
		if isStart(p) {
			end = i + 1
		}
	}
	runEarlier := undos[end:]
	runLater := slices.DeleteFunc(slices.Clone(undos[:end]), isStart)
	return slices.Concat(runLater, starts, runEarlier)
}
