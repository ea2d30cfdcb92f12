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

// `pxrun release` must start the guests that went down with a drained node. Most have their own undo in a journal. This
// file derives undos for the others from the node's drain record, in two cases. The node may be unfit for service, so
// that its last undo does not run. Or a stopped guest is a server, such as for storage, that other guests need first.

// addMissingGuestStarts returns the scope's undos, plus starts for stopped guests that no journal would start: guests
// with the policy "leave", and guests of a lost journal. On a healthy node the last undo starts them anyway, which is
// too late only for a storage server.
func (s *session) addMissingGuestStarts(ctx context.Context, scope releaseScope, unfit unfitNodes) []event.Pending {
	undos := scope.undos
	for _, f := range scope.drained {
		n, isUnfit := lists.Find(unfit, func(n unfitNode) bool { return n.name == f.Node })
		serverIsDown := slices.ContainsFunc(f.Record.Servers(), drainrecord.Guest.DownWithNode)
		serverMustStartFirst := serverIsDown && slices.ContainsFunc(undos, startsGuestOn(f.Node))
		switch {
		case isUnfit && n.permits == nil: // no undo may run for this node
		case isUnfit:
			starts, order := s.readStarts(ctx, f.Node)
			undos = mergeStarts(undos, lists.Filter(starts, n.permits), f.Node, order)
		case serverMustStartFirst:
			starts, order := s.readStarts(ctx, f.Node)
			undos = mergeStarts(undos, starts, f.Node, order)
		}
	}
	return undos
}

// startsGuest selects the undos that start a guest where it was shut down. A failed start makes nothing worse.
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
	drainrecord.OrderServers(site, nil, f.Record)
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
