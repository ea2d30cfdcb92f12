package report

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// whereabouts follows guests through censuses, for what no record reports: a move that ended while no process watched
// it, and a guest that started by itself. Guests are keyed by their ID.
type whereabouts struct {
	node map[string]string
	// busy are the hosts whose drain or release has begun and not succeeded; unwatched those that an attempt left so.
	busy, unwatched map[string]bool
	// recorded are the guests with a move on record in this attempt. A census may be older than that record.
	recorded map[string]bool
	// seen is when a guest that is down on record was seen running.
	seen map[string]time.Time
	// duringStop is a guest's account just before its latest stop ended.
	duringStop map[string]PageGuest
}

func newWhereabouts() whereabouts {
	return whereabouts{
		node: map[string]string{}, busy: map[string]bool{}, unwatched: map[string]bool{}, recorded: map[string]bool{},
		seen: map[string]time.Time{}, duringStop: map[string]PageGuest{},
	}
}

func guestID(guest string) string {
	_, id, _ := strings.Cut(pageGuestKey(guest), " ")
	return id
}

// follow takes in the events that tell which moves may have been lost.
func (m *pageMaker) follow(e event.Event) {
	w := &m.where
	switch b := e.Body.(type) {
	case event.RunStarted:
		w.unwatched = maps.Clone(w.busy)
		clear(w.recorded)
	case event.ChangeStarted:
		if name := m.modules[e.Step]; name == "drain" || name == "release" {
			w.busy[e.Host] = true
		}
	case event.HostDone:
		if b.Status == event.Changed {
			delete(w.busy, e.Host)
		}
	case module.Census:
		m.census(e.Time, b)
	}
}

func (m *pageMaker) census(at time.Time, c module.Census) {
	w := &m.where
	for _, guest := range c.Arrived {
		id := guestID(guest)
		if i, known := m.guests[pageGuestKey(guest)]; known && m.p.Guests[i].Down && w.seen[id].IsZero() {
			w.seen[id] = at
		}
		from := w.node[id]
		if from == "" || from == c.Node || w.recorded[id] || !w.unwatched[from] && !w.unwatched[c.Node] {
			continue
		}
		move := module.Moved{Guest: guest, From: from, To: c.Node, Way: "unknown", Why: "return"}
		if w.unwatched[from] {
			move.Why = "drain"
		}
		if strings.HasPrefix(guest, "ct ") {
			move.Way = "restart" // a container has no other way
		}
		m.p.Moves = append(m.p.Moves, PageMove{At: at, Moved: move, Inferred: true})
	}
	for _, n := range c.Running {
		if id := strconv.Itoa(n); !w.recorded[id] {
			w.node[id] = c.Node
		}
	}
}

// move adds a recorded move. It replaces the same move if a census has shown that first.
func (m *pageMaker) move(at time.Time, b module.Moved) {
	if id := guestID(b.Guest); b.Error == "" {
		if !m.where.recorded[id] {
			m.p.Moves = slices.DeleteFunc(m.p.Moves, func(o PageMove) bool {
				return o.Inferred && guestID(o.Guest) == id && o.From == b.From && o.To == b.To && !o.At.Before(m.attempt().Began)
			})
		}
		m.where.node[id], m.where.recorded[id] = b.To, true
	} else if i, known := m.guests[pageGuestKey(b.Guest)]; known && b.Way == "restart" {
		// A container that does not start on its target has been down since its migration began.
		if g, began := &m.p.Guests[i], at.Add(-b.Took); g.Since.After(began) {
			g.Since = began
		}
	}
	m.p.Moves = append(m.p.Moves, PageMove{At: at, Moved: b})
}

// endIfSeen ends the downtime of a guest at the time when a census showed it running.
func (m *pageMaker) endIfSeen(g *PageGuest) {
	id := guestID(g.Guest)
	if at := m.where.seen[id]; g.Down && !at.IsZero() {
		g.Stopped += at.Sub(g.Since)
		g.Stops++
		g.Down, g.Since = false, time.Time{}
	}
	delete(m.where.seen, id)
}

// foldGuests adds to the guests' accounts what only censuses have shown.
func (m *pageMaker) foldGuests() {
	for i := range m.p.Guests {
		m.endIfSeen(&m.p.Guests[i])
	}
	for _, move := range m.p.Moves {
		if move.Inferred && move.Way == "restart" {
			g := m.guest(move.Guest)
			g.Restarts++
			g.Unmeasured++
		}
	}
}
