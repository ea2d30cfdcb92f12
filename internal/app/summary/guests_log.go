package summary

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/reasons"
)

// guestLog has the history of each guest. The verdict at the end of an attempt decides which guests are down. The other
// events decide only while the run is in progress, or if it has ended without a verdict.
type guestLog struct {
	all   []*guestHistory
	byKey map[string]*guestHistory
	// down are the guests whose outage has not ended, and those that a verdict has mentioned.
	down  map[string]*guestHistory
	undos map[string]string // the key of the guest that an undo starts or migrates, by the undo's ID
	moves moveLog
}

type guestHistory struct {
	name, node string
	frozen     time.Duration
	liveMoves  int
	ended      []outage
	// current is nil unless the guest is down. verdict is nil unless a verdict has judged the guest since its last event.
	current *outage
	verdict *module.GuestDown
	// seen is when a census showed it running. Unless it has arrived, that census may have been read before the guest stopped.
	seen    time.Time
	arrived bool
}

type outage struct {
	how     string // as in module.Downtime
	since   time.Time
	took    time.Duration
	failure string
	// planned says that it began with a shutdown by pxrun, and inherited that only an earlier attempt has seen it.
	planned, inherited bool
	// estimated says that only the journal's times give its length. A later measurement replaces it.
	estimated bool
}

// The kinds of downtime.
const (
	live      = "live"
	restarted = "restarted"
	stopped   = "stopped"
	crashed   = "crashed"
)

// guestID reads the ID from the stored name of a guest: "vm 100 (web)", or "vm:100" if only the HA manager knew it.
func guestID(guest string) int {
	words := strings.Fields(strings.Replace(guest, ":", " ", 1))
	if len(words) < 2 {
		return 0
	}
	id, _ := strconv.Atoi(words[1])
	return id
}

// GuestKey is the same for all names of one guest.
func GuestKey(guest string) string {
	if id := guestID(guest); id != 0 {
		return strconv.Itoa(id)
	}
	return guest
}

func (l *guestLog) of(name string) *guestHistory {
	g := l.byKey[GuestKey(name)]
	if g == nil {
		g = &guestHistory{}
		l.all, l.byKey[GuestKey(name)] = append(l.all, g), g
	}
	if len(name) > len(g.name) { // some records lack the guest's name
		g.name = name
	}
	return g
}

func (l *guestLog) add(e event.Event) {
	if l.byKey == nil {
		l.byKey, l.down, l.undos = map[string]*guestHistory{}, map[string]*guestHistory{}, map[string]string{}
	}
	l.moves.add(e)
	switch b := e.Body.(type) {
	case module.Downtime:
		l.addDowntime(e.Time, e.Host, b)
	case module.Moved:
		// A container that does not start on its target has been down since its migration began.
		if g := l.down[GuestKey(b.Guest)]; g != nil && g.current != nil && b.Error != "" && b.Way == "restart" {
			if began := e.Time.Add(-b.Took); g.current.since.After(began) {
				g.current.since = began
			}
		}
	case module.Census:
		l.addCensus(e.Time, b)
	case event.UndoRegistered:
		if b.Undo.Guest != nil {
			l.undos[b.ID] = GuestKey(b.Undo.Guest.Guest)
		}
	case event.UndoDone:
		l.addUndo(e.Time, b)
	case event.RunStarted:
		for _, g := range l.down {
			if g.current != nil {
				g.current.inherited = true
			}
		}
	case event.RunDone:
		l.addEnd(e.Time, b)
	}
}

func (l *guestLog) addDowntime(at time.Time, node string, d module.Downtime) {
	g, took := l.of(d.Guest), max(d.Took, 0)
	switch {
	case d.Least:
		l.begin(g, node, outage{since: at.Add(-took), failure: Gist(d.Error), planned: d.Error == ""})
	case d.How == live:
		g.frozen, g.liveMoves = g.frozen+took, g.liveMoves+1
		l.end(g, at)
	case d.How == stopped && took == 0: // The guest runs again.
		l.end(g, at)
	default:
		l.addMeasured(g, at, d)
	}
}

// begin notes that a guest is down, or still is.
func (l *guestLog) begin(g *guestHistory, node string, now outage) {
	if g.arrived {
		l.end(g, g.seen)
	}
	switch {
	case g.current == nil:
		g.current = &now
	case !g.seen.IsZero(), g.current.failure == "":
		g.current.failure = now.failure
	}
	g.node, g.verdict, g.seen, g.current.inherited = node, nil, time.Time{}, false
	l.down[GuestKey(g.name)] = g
}

// end notes that a guest has been running since a time, or since a census has shown its arrival.
func (l *guestLog) end(g *guestHistory, at time.Time) {
	if g.arrived {
		at = g.seen
	}
	if g.current != nil {
		g.ended = append(g.ended, g.current.endedAt(at))
	}
	g.current, g.verdict, g.seen, g.arrived = nil, nil, time.Time{}, false
	delete(l.down, GuestKey(g.name))
}

func (o outage) endedAt(at time.Time) outage {
	o.how, o.took, o.estimated = stopped, max(at.Sub(o.since), 0), o.failure != ""
	return o
}

// addMeasured adds an outage that has ended. It counts once, even if other events have already reported it.
func (l *guestLog) addMeasured(g *guestHistory, at time.Time, d module.Downtime) {
	measured := outage{how: d.How, took: max(d.Took, 0)}
	same := slices.IndexFunc(g.ended, func(o outage) bool {
		switch d.How {
		case crashed:
			return o.estimated && !o.planned
		case restarted: // The stop was a failed start within this restart.
			return o.estimated && o.since.After(at.Add(-measured.took-d.Ago))
		}
		return o.estimated
	})
	isCurrent := g.current != nil && (d.How != crashed || same < 0 && !g.current.planned)
	switch {
	case isCurrent:
		elapsed := max(at.Sub(g.current.since), 0)
		if measured.took = cmp.Or(measured.took, elapsed); d.Ago > 0 && d.How != crashed {
			// The node's clock says which share of the time since the stop it was down; the journal's how long that time was.
			measured.took = min(measured.took, time.Duration(float64(elapsed)*float64(measured.took)/float64(measured.took+d.Ago)))
		}
		g.current = nil
	case same >= 0:
		g.ended = slices.Delete(g.ended, same, same+1)
	}
	if g.ended = append(g.ended, measured); g.current == nil {
		l.end(g, at)
	}
}

func (l *guestLog) addCensus(at time.Time, c module.Census) {
	seenAt := func(g *guestHistory) time.Time { return cmp.Or(g.seen, at, time.Unix(c.At, 0)) }
	for _, name := range c.Arrived {
		if g := l.down[GuestKey(name)]; g != nil {
			g.seen, g.arrived = seenAt(g), true
		}
	}
	for _, g := range l.down {
		switch {
		case g.arrived, g.node != c.Node:
		case slices.Contains(c.Running, guestID(g.name)):
			g.seen = seenAt(g)
		default:
			g.seen = time.Time{}
		}
	}
}

func (l *guestLog) addUndo(at time.Time, u event.UndoDone) {
	if g := l.down[l.undos[u.ID]]; g != nil && g.current != nil {
		g.current.failure = cmp.Or(g.current.failure, Gist(u.Error))
	}
	if u.Error != "" || u.Guest == nil || u.Code == reasons.IncompleteUndo {
		return
	}
	back := *u.Guest
	if g := l.down[GuestKey(back.Guest)]; g != nil {
		l.end(g, at)
	} else if l.moves.addReturn(at, back) && back.Way == "restart" {
		l.addMeasured(l.of(back.Guest), at, module.Downtime{How: restarted, Took: back.Took})
	}
}

// addEnd applies the verdict of an attempt.
func (l *guestLog) addEnd(at time.Time, end event.RunDone) {
	named := map[string]bool{}
	for _, d := range end.Summary.Down {
		g := l.of(d.Guest)
		named[GuestKey(d.Guest)] = true
		if d.Difference {
			now := outage{since: at, planned: d.Cause == asfound.Pxrun}
			if !d.Since.IsZero() && d.Since.Before(at) {
				now.since = d.Since
			}
			if !now.planned {
				now.failure = Gist(d.Why)
			}
			l.begin(g, d.Node, now)
		}
		g.node, g.verdict, g.seen, g.arrived = d.Node, &d, time.Time{}, false
		l.down[GuestKey(d.Guest)] = g
	}
	for key, g := range l.down {
		retried := Succeeded(end.Status) && g.current != nil && g.current.inherited && g.current.failure != ""
		if !named[key] && (end.Summary.Judged || retried) {
			l.end(g, cmp.Or(g.seen, at))
		}
	}
}

// notRunning returns the guests that should run, and those that a verdict only mentions.
func (l *guestLog) notRunning(nodes nodestate.Nodes) (down, mentioned Outages) {
	var planned Outages
	byID := func(a, b *guestHistory) int {
		return cmp.Or(guestID(a.name)-guestID(b.name), cmp.Compare(a.name, b.name))
	}
	for _, g := range slices.SortedFunc(maps.Values(l.down), byID) {
		o := Outage{GuestDown: module.GuestDown{ID: guestID(g.name), Guest: g.name, Node: g.node, Difference: true}}
		if g.current != nil {
			o.Since, o.Error = g.current.since, g.current.failure
		}
		if g.verdict != nil {
			o.GuestDown, o.Remedy = *g.verdict, RemedyOf(*g.verdict, nodes.Of(g.node))
		}
		o.Returning = l.moves.wasReturning(g.name, g.node)
		switch {
		case !g.seen.IsZero():
		case !o.Difference:
			mentioned = append(mentioned, o)
		case o.Error != "":
			down = append(down, o)
		default:
			planned = append(planned, o)
		}
	}
	return append(down, planned...), mentioned
}

// interruptions sums up the history of each guest, and adds what only the migrations show.
func (l *guestLog) interruptions(hasEnded bool) Interruptions {
	all := lists.Map(l.all, (*guestHistory).total)
	entry := func(name string) *event.Interruption {
		i := slices.IndexFunc(all, func(g event.Interruption) bool { return GuestKey(g.Guest) == GuestKey(name) })
		if i < 0 {
			i, all = len(all), append(all, event.Interruption{Guest: name})
		}
		return &all[i]
	}
	for _, m := range l.moves.all {
		if m.Inferred && m.Way == "restart" {
			g := entry(m.Guest)
			g.Restarts, g.Unmeasured = g.Restarts+1, g.Unmeasured+1
		}
	}
	for _, m := range l.moves.awayFromHome() {
		if hasEnded && l.down[GuestKey(m.Guest)] == nil {
			g := entry(m.Guest)
			g.AwayFrom, g.Node = m.From, m.To
		}
	}
	return all
}

func (g *guestHistory) total() event.Interruption {
	sum, outages := event.Interruption{Guest: g.name, Frozen: g.frozen, Moves: g.liveMoves}, g.ended
	switch {
	case g.current == nil:
		sum.Down = g.verdict != nil && g.seen.IsZero()
	case g.seen.IsZero():
		sum.Down, sum.Since = true, g.current.since
	default:
		outages = append(slices.Clip(outages), g.current.endedAt(g.seen))
	}
	for _, o := range outages {
		switch o.how {
		case crashed:
			sum.Crashes, sum.Crashed = sum.Crashes+1, sum.Crashed+o.took
		case restarted:
			sum.Restarts, sum.Restarted = sum.Restarts+1, sum.Restarted+o.took
		default:
			sum.Stops, sum.Stopped = sum.Stops+1, sum.Stopped+o.took
		}
	}
	return sum
}
