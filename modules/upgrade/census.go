package upgrade

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
	"github.com/sourcegraph/conc"
)

// A census is the list of the guests that run on one node at one time. A run writes censuses to its journal whenever it
// reads the cluster (type world). They date the outages in its report, because nothing on a node that has crashed can.

// censusRefresh is the age in seconds at which a census is recorded again although nothing has changed. It narrows down when a node failed.
const censusRefresh = 120

// recordCensus writes a census of each node, the list of its running guests, to the run's journal. It uses the cluster
// state that w already holds, and reads nothing from the nodes.
func (w *world) recordCensus(t module.Target) {
	if t.Run() == "" {
		return
	}
	latest := map[string]module.Census{}
	for _, census := range t.Upgrade().Censuses() {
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

// lastSeenOn is the time of the latest census before a time that lists a guest on a node; zero if there is none.
func lastSeenOn(t module.Target, node string, id int, before time.Time) (at time.Time) {
	for _, c := range t.Upgrade().Censuses() {
		if c.Node == node && c.At < before.Unix() && slices.Contains(c.Running, id) {
			at = time.Unix(c.At, 0)
		}
	}
	return at
}

// hasRebooted reports whether the run has seen a node in two boots.
func hasRebooted(t module.Target, node string) bool {
	own := lists.Filter(t.Upgrade().Censuses(), func(c module.Census) bool { return c.Node == node })
	return len(own) > 1 && own[0].BootID != own[len(own)-1].BootID
}

// readWholeCluster reads the cluster's state, without avoiding or skipping any node.
func readWholeCluster(ctx context.Context, t module.Target) (*world, error) {
	return look(ctx, t, "", nil)
}

// maxParallelGuestReads is how many nodes are asked at once.
const maxParallelGuestReads = 64

// readCensus asks some nodes, and writes a census of each to the journal. Its world has no Site if no quorate node lists the guests.
func readCensus(ctx context.Context, t module.Target, nodes []string) *world {
	w := &world{}
	var running map[string]*guest.Node
	var both conc.WaitGroup
	both.Go(func() { w.states = gates.ReadStates(ctx, nodes, pve.CorosyncQuery{}, t.Conn).States })
	both.Go(func() { running = readRunningOn(ctx, t, nodes) })
	both.Wait()
	for _, node := range w.actors("", nil) {
		if site, err := moves.ReadFrom(ctx, t, node); err == nil {
			w.Site, w.actor = site, node
			w.takeNodes(running)
			w.discountBackups(ctx, t)
			w.recordCensus(t)
			break
		}
	}
	return w
}

// readRunningOn asks each of the named nodes which guests run on it. A node that fails has the error in Err.
func readRunningOn(ctx context.Context, t module.Target, names []string) map[string]*guest.Node {
	read := wait.All(names, maxParallelGuestReads, func(name string) *guest.Node {
		running, err := members.Read(ctx, t, name, guest.ReadRunning)
		return &guest.Node{Name: name, Running: running, Err: err}
	})
	nodes := map[string]*guest.Node{}
	for _, n := range read {
		nodes[n.Name] = n
	}
	return nodes
}
