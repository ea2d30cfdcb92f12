package summary

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// Move is a migration that has succeeded or failed.
type Move struct {
	At time.Time `json:"at"`
	module.Moved
	// Inferred says that no process saw it end: the guest was found on the other node, at At.
	Inferred bool `json:"inferred,omitempty"`
}

// moveLog follows guests through records and censuses. Only a census shows a migration that ended while no process watched it.
// Guests are keyed by GuestKey.
type moveLog struct {
	all     []Move
	modules map[string]string // by task
	began   time.Time         // of the attempt
	// first is each guest's first successful migration, and latest its last recorded one.
	first, latest map[string]module.Moved
	// node is where a guest is according to the records, and lastSeen according to any event.
	node, lastSeen map[string]string
	// busy are the hosts whose drain or release has begun and not succeeded; unwatched those that an attempt left so.
	// released are those that have returned to service since their last drain.
	busy, unwatched, released map[string]bool
	// recorded are the guests with a migration on record in this attempt. A census may be older than that record.
	recorded map[string]bool
}

func (l *moveLog) add(e event.Event) {
	if l.modules == nil {
		*l = moveLog{
			modules: map[string]string{}, first: map[string]module.Moved{}, latest: map[string]module.Moved{}, node: map[string]string{},
			lastSeen: map[string]string{}, busy: map[string]bool{}, released: map[string]bool{}, recorded: map[string]bool{},
		}
	}
	switch b := e.Body.(type) {
	case event.RunStarted:
		l.began, l.unwatched = e.Time, maps.Clone(l.busy)
		clear(l.recorded)
	case event.StepStarted:
		l.modules[e.Step] = b.Module
	case event.ChangeStarted:
		if name := l.modules[e.Step]; name == "drain" || name == "release" {
			l.busy[e.Host], l.released[e.Host] = true, false
		}
	case event.HostDone:
		if b.Status == event.Changed {
			delete(l.busy, e.Host)
			l.released[e.Host] = l.released[e.Host] || l.modules[e.Step] == "release"
		}
	case module.Census:
		l.addCensus(e.Time, b)
	case module.Moved:
		l.latest[GuestKey(b.Guest)] = b
		l.addRecorded(e.Time, b)
	}
}

func (l *moveLog) addCensus(at time.Time, c module.Census) {
	for _, guest := range c.Arrived {
		key := GuestKey(guest)
		from := l.node[key]
		if from == "" || from == c.Node || l.recorded[key] || !l.unwatched[from] && !l.unwatched[c.Node] {
			continue
		}
		move := module.Moved{Guest: guest, From: from, To: c.Node, Way: "unknown", Why: "return"}
		if l.unwatched[from] {
			move.Why = "drain"
		}
		if strings.HasPrefix(guest, "ct ") {
			move.Way = "restart" // a container has no other way
		}
		l.all = append(l.all, Move{At: at, Moved: move, Inferred: true})
	}
	for _, id := range c.Running {
		key := strconv.Itoa(id)
		if l.lastSeen[key] = c.Node; !l.recorded[key] {
			l.node[key] = c.Node
		}
	}
}

// addRecorded adds a migration. It replaces the same migration if a census has shown that first.
func (l *moveLog) addRecorded(at time.Time, m module.Moved) {
	if key := GuestKey(m.Guest); m.Error == "" {
		if !l.recorded[key] && len(l.unwatched) > 0 {
			l.all = slices.DeleteFunc(l.all, func(o Move) bool {
				return o.Inferred && GuestKey(o.Guest) == key && o.From == m.From && o.To == m.To && !o.At.Before(l.began)
			})
		}
		if _, known := l.first[key]; !known {
			l.first[key] = m
		}
		l.node[key], l.lastSeen[key], l.recorded[key] = m.To, m.To, true
	}
	l.all = append(l.all, Move{At: at, Moved: m})
}

// addReturn adds the migration of an undo, and reports whether the guest had left at all.
func (l *moveLog) addReturn(at time.Time, back module.Moved) bool {
	for _, m := range slices.Backward(l.all) {
		if m.Error != "" || GuestKey(m.Guest) != GuestKey(back.Guest) {
			continue
		}
		isAway := m.To == back.From && back.From != back.To
		if isAway {
			l.addRecorded(at, back)
		}
		return isAway
	}
	return false
}

func (l *moveLog) wasReturning(guest, node string) bool {
	m := l.latest[GuestKey(guest)]
	return m.Why == "return" && m.To == node
}

// awayFromHome has the HA guests that are not on their first node, although it is back in service. From is that node, and
// To the present one.
func (l *moveLog) awayFromHome() (away []module.Moved) {
	for key, m := range l.first {
		if m.To = l.lastSeen[key]; m.Way == "ha" && m.Why == "drain" && l.released[m.From] && m.To != m.From {
			away = append(away, m)
		}
	}
	slices.SortFunc(away, func(a, b module.Moved) int { return guestID(a.Guest) - guestID(b.Guest) })
	return away
}
