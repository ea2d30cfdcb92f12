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

// `pxrun release` must start the guests that went down with a drained node. Most of them have an undo in a journal that does
// this, called a start here. A guest has none if its policy is "leave", or if the journal is lost. Such a guest is normally
// started at the very end, when the node returns to service. That is not enough in two cases:
//
//  1. The node is unfit: it has failed a check, and does not return to service.
//  2. Other guests depend on the guest, for example as their storage server, so it must start before them.
//
// For these cases, this file derives the missing starts from the node's drain record. Note that a list of undos is a stack: its
// last element runs first.

// addMissingGuestStarts returns the undos of the release, plus the derived starts.
func (s *session) addMissingGuestStarts(ctx context.Context, scope releaseScope, unfit unfitNodes) []event.Pending {
	undos := scope.undos
	for _, drained := range scope.drained {
		if node, isUnfit := lists.Find(unfit, func(n unfitNode) bool { return n.name == drained.Node }); isUnfit {
			undos = s.addStartsOnUnfitNode(ctx, undos, node)
		} else if serverMustStartFirst(drained, undos) {
			starts, order := s.readStarts(ctx, drained.Node)
			undos = mergeStarts(undos, starts, drained.Node, order)
		}
	}
	return undos
}

// addStartsOnUnfitNode adds only the starts that the node's failed check permits. Some checks permit no undo at all.
func (s *session) addStartsOnUnfitNode(ctx context.Context, undos []event.Pending, node unfitNode) []event.Pending {
	if node.permits == nil {
		return undos
	}
	starts, order := s.readStarts(ctx, node.name)
	return mergeStarts(undos, lists.Filter(starts, node.permits), node.name, order)
}

func serverMustStartFirst(drained drainrecord.Facts, undos []event.Pending) bool {
	serverIsDown := slices.ContainsFunc(drained.Record.Servers(), drainrecord.Guest.DownWithNode)
	return serverIsDown && slices.ContainsFunc(undos, startsGuestOn(drained.Node))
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

// mergeStarts adds the derived starts that undos lacks. It gathers all starts on the node in one place, and makes them run in
// the given order of guests. For example, with a derived start of the server nas:
//
//	before:  end drain, start web, other undo
//	after:   end drain, start web, start nas, other undo
func mergeStarts(undos, derived []event.Pending, node string, order []string) []event.Pending {
	isStart := startsGuestOn(node)
	guestOf := func(p event.Pending) string { return p.Undo.Guest.Guest }
	starts := lists.Filter(undos, isStart)
	for _, p := range derived {
		if !slices.ContainsFunc(starts, func(q event.Pending) bool { return guestOf(q) == guestOf(p) }) {
			starts = append(starts, p)
		}
	}
	lastGuestFirst := func(a, b event.Pending) int { return slices.Index(order, guestOf(b)) - slices.Index(order, guestOf(a)) }
	slices.SortStableFunc(starts, lastGuestFirst)

	head, tail := cutAfterLastStart(undos, node)
	headWithoutStarts := slices.DeleteFunc(slices.Clone(head), isStart)
	return slices.Concat(headWithoutStarts, starts, tail)
}

func cutAfterLastStart(undos []event.Pending, node string) (head, tail []event.Pending) {
	isStart := startsGuestOn(node)
	for i, p := range slices.Backward(undos) {
		if isStart(p) {
			return undos[:i+1], undos[i+1:]
		}
	}
	return undos, nil
}

func startsGuestOn(node string) func(event.Pending) bool {
	return func(p event.Pending) bool { return startsGuest(p) && p.Subject() == node }
}

// startsGuest reports whether an undo starts a guest. An undo whose From and To nodes differ migrates the guest instead.
func startsGuest(p event.Pending) bool {
	return p.Undo.Guest != nil && p.Undo.Guest.From == p.Undo.Guest.To
}
