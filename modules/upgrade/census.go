package upgrade

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
)

// A census is the list of the guests that run on one node at one time. A run writes censuses to its journal whenever it
// reads the cluster (type world). From their sequence, guestHistories later tells which guests have stopped during the
// run, and which went down because their node rebooted.

// censusRefresh is the age in seconds at which a census is recorded again although nothing has changed. It narrows down when a node failed.
const censusRefresh = 120

// recordCensus writes a census of each node, the list of its running guests, to the run's journal. It uses the cluster
// state that w already holds, and reads nothing from the nodes.
func (w *world) recordCensus(t module.Target) {
	keeper, ok := t.(module.CensusKeeper)
	if !ok || t.Run() == "" {
		return
	}
	latest := map[string]module.Census{}
	for _, census := range keeper.Censuses() {
		latest[census.Node] = census
	}
	for _, s := range w.states {
		n := w.Nodes[s.Host]
		bootKnown := s.Err == nil && s.BootID != ""
		guestsKnown := n != nil && n.Err == nil
		if !bootKnown || !guestsKnown {
			continue
		}
		running := slices.DeleteFunc(slices.Sorted(maps.Keys(n.Running)), func(id int) bool { return !w.countsInCensus(id, s.Host) })
		census := module.Census{Node: s.Host, BootID: s.BootID, At: s.Time.Unix(), Running: running}
		previous := latest[s.Host]
		census.Arrived = w.guestsArrivedBetween(previous, census)
		changed := census.BootID != previous.BootID || !slices.Equal(census.Running, previous.Running)
		if changed || census.At-previous.At >= censusRefresh {
			t.Record(s.Host, census)
		}
	}
}

// countsInCensus reports whether a guest that has a process on a node really runs there. QEMU also runs on the target
// of a migration, and for the backup of a stopped VM.
func (w *world) countsInCensus(id int, node string) bool {
	g, _ := w.Guest(id)
	onlyBackedUp := g.Lock == "backup" && g.Status != "running"
	return g.Node == node && !g.Template && !onlyBackedUp
}

// guestsArrivedBetween names the guests that started on a node, or migrated to it, between two of its censuses.
func (w *world) guestsArrivedBetween(previous, current module.Census) (names []string) {
	if isFirstCensus := previous.BootID == ""; isFirstCensus {
		return nil
	}
	rebooted := current.BootID != previous.BootID
	for _, id := range current.Running {
		if rebooted || !slices.Contains(previous.Running, id) {
			g, _ := w.Guest(id)
			names = append(names, g.String())
		}
	}
	return names
}

// guestHistory is what the censuses of a run say about a guest that ran at some time during it.
type guestHistory struct {
	// initial is set if the guest was running when the run first read its node. afterBoot is set if the guest was first
	// seen on a node that had rebooted.
	initial, afterBoot bool
	// node is where the guest last ran. No interruption is known between the Unix times since and until.
	node         string
	since, until int64
	running      bool
	// lostWithNode is set if the guest went down with its node and has not run since.
	lostWithNode bool
	outages      []outage
}

// outage is a period in which a guest was down with its node. maxDuration is the time from the last census that listed
// the guest to the next census that listed it again.
type outage struct {
	node        string
	maxDuration time.Duration
}

// guestHistories returns the history of each guest in this run, by guest ID.
func guestHistories(t module.Target) map[int]*guestHistory {
	if keeper, ok := t.(module.CensusKeeper); ok {
		return buildGuestHistories(keeper.Censuses())
	}
	return nil
}

// buildGuestHistories compares each census with the previous one of the same node.
func buildGuestHistories(censuses []module.Census) map[int]*guestHistory {
	histories := map[int]*guestHistory{}
	latest := map[string]module.Census{}
	everRebooted := map[string]bool{}
	for _, c := range censuses {
		previous, hasPrevious := latest[c.Node]
		latest[c.Node] = c
		justRebooted := hasPrevious && previous.BootID != c.BootID
		if justRebooted {
			everRebooted[c.Node] = true
		}
		for _, id := range previous.Running {
			h := histories[id]
			migratedAway := h.node != c.Node // another node's census has listed it since
			interrupted := justRebooted || !slices.Contains(c.Running, id)
			if interrupted && !migratedAway {
				h.running = false
				h.lostWithNode = justRebooted
			}
		}
		for _, id := range c.Running {
			if histories[id] == nil {
				histories[id] = &guestHistory{initial: !hasPrevious, afterBoot: everRebooted[c.Node]}
			}
			histories[id].addCensus(c)
		}
	}
	return histories
}

// addCensus updates the history with a census that lists the guest as running.
func (h *guestHistory) addCensus(c module.Census) {
	if h.lostWithNode {
		h.outages = append(h.outages, outage{h.node, time.Duration(max(c.At-h.until, 0)) * time.Second})
	}
	if !h.running || h.node != c.Node {
		h.since = c.At
	}
	h.node, h.until = c.Node, c.At
	h.running, h.lostWithNode = true, false
}

// lastNode returns the node on which the guest last ran, or "" if the guest was never seen running.
func (h *guestHistory) lastNode() string {
	if h == nil {
		return ""
	}
	return h.node
}

// readWholeCluster reads the cluster's state, without avoiding or skipping any node.
func readWholeCluster(ctx context.Context, t module.Target) (*world, error) {
	return look(ctx, t, "", nil)
}
