package upgrade

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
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
// reads the cluster (type world). From their sequence, guestHistories later tells which guests have stopped during the
// run, and which went down because their node rebooted.
//
// A census needs no capacity, votes or servers, so it has cheaper reads than readWholeCluster. A node's crash usually ends the
// run before the task guests_running, so lossReporter reports the lost guests when a run ends early.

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

// maxParallelGuestReads is how many nodes are asked at once.
const maxParallelGuestReads = 64

// readGuestsOf finds out whether the guests of a drain record run. It lists the cluster's guests on preferredNode, or on another
// node if that fails. It then asks only the nodes that have one of the record's guests.
func readGuestsOf(ctx context.Context, t module.Target, preferredNode string, drainRecord ledger) (*guest.Site, error) {
	site, err := moves.Read(ctx, t, preferredNode)
	if err != nil {
		return nil, err
	}
	site.Nodes = readRunningOn(ctx, t, nodesToAskAbout(t, site, drainRecord))

	// A backup starts the QEMU process of a stopped VM. discountBackups corrects site, so that such a VM counts as stopped.
	w := &world{Site: site}
	w.discountBackups(ctx, t)
	return site, nil
}

// nodesToAskAbout lists the nodes that now have a guest of the drain record, are in the inventory, and are online.
func nodesToAskAbout(t module.Target, site *guest.Site, drainRecord ledger) []string {
	var nodes []string
	for _, g := range site.Guests {
		if _, recorded := drainRecord.Find(g.SID()); recorded {
			nodes = lists.AppendNew(nodes, g.Node)
		}
	}
	return slices.DeleteFunc(nodes, func(node string) bool {
		_, inInventory := t.Site().Host(node)
		return !inInventory || !site.Online(node)
	})
}

// readCensus asks all nodes, and writes a census of each to the journal: its running guests and its boot ID. From these, the run
// can later tell which guests have stopped, and whether their node has rebooted.
//
// If the guests cannot be listed at the first try, it falls back to readWholeCluster, which tries other nodes and explains a failure.
func readCensus(ctx context.Context, t module.Target) (*world, error) {
	w := &world{}
	var running map[string]*guest.Node
	var both conc.WaitGroup
	both.Go(func() { w.states = gates.ReadStates(ctx, t.Cluster().Nodes, pve.CorosyncQuery{}, t.Conn).States })
	both.Go(func() { running = readRunningOn(ctx, t, t.Cluster().Nodes) })
	both.Wait()

	quorateNodes := w.actors("", nil) // No node is to be avoided.
	if len(quorateNodes) == 0 {
		return readWholeCluster(ctx, t)
	}
	w.actor = quorateNodes[0] // This node runs the commands that concern the whole cluster.
	site, err := moves.ReadFrom(ctx, t, w.actor)
	if err != nil {
		return readWholeCluster(ctx, t)
	}
	w.Site = site
	w.takeNodes(running) // This adds the answers of the online nodes to site.
	w.discountBackups(ctx, t)
	w.recordCensus(t)
	return w, nil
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

// lossReporter adds ReportEarlyEnd to the module guests_running.
type lossReporter struct{ module.Module }

// ReportEarlyEnd warns about the guests that have been down during the run, and about those that still are.
func (lossReporter) ReportEarlyEnd(ctx context.Context, t module.Target) {
	if len(buildGuestHistories(t.Upgrade().Censuses())) == 0 {
		return
	}
	w, err := readWholeCluster(ctx, t) // This also updates the histories.
	if err != nil {
		t.Warn("", "cannot verify that all guests still run: the cluster state cannot be read (check: pxrun status)")
		return
	}
	histories := buildGuestHistories(t.Upgrade().Censuses())
	readDrainRecords := sync.OnceValue(func() *ledger { return new(readBaseline(ctx, t).ledger) })
	for _, g := range w.Guests {
		history := histories[g.ID]
		if history == nil {
			continue
		}
		for _, pastOutage := range history.outages {
			// A guest that a drain has left on its node is expected to go down with the reboot.
			if entry, _ := readDrainRecords().Find(g.SID()); !entry.StaysOnDrainedNode() {
				t.Warn(pastOutage.node, pastOutage.describe(g))
			}
		}
		w.reportIfDown(ctx, t, g, history)
	}
	warnOfCrashed(ctx, t, lists.Filter(w.Guests, func(g guest.Guest) bool { return histories[g.ID] == nil }))
}

// reportIfDown warns about a guest that no longer runs, and records its downtime. g.Node is where the guest is now, which
// differs from last.node after a migration. A stop whose cause cannot be read counts as unintended.
//
// The order of the cases matters. A failed node cannot update the history, so last.running is still true for its guests.
func (w *world) reportIfDown(ctx context.Context, t module.Target, g guest.Guest, last *guestHistory) {
	stillDown := module.Downtime{Guest: g.String(), How: "stopped", Least: true} // Least marks a downtime that has not ended.
	unreachable := w.Nodes[last.node] == nil || w.Nodes[last.node].Err != nil
	switch {
	case last.running && !w.Online(last.node) && unreachable: // Neither the cluster nor pxrun can reach the node.
		text := fmt.Sprintf("%s last ran on %s, which is offline", g, last.node)
		if !g.ByHA() {
			text += fmt.Sprintf(". If it does not start with the node, run on %s: %s start %d", last.node, g.Kind.Tool(), g.ID)
		}
		t.Warn(last.node, text)
		t.Record(last.node, stillDown)
	case last.lostWithNode: // The node has rebooted, and the guest has not run since.
		if onPurpose, _ := stoppedOnPurpose(ctx, t, g, last.since); !onPurpose {
			t.Warn(last.node, fmt.Sprintf("%s went down with %s and is not running. To start it, run on %s: %s start %d",
				g, last.node, g.Node, g.Kind.Tool(), g.ID))
			t.Record(last.node, stillDown)
		}
	case last.running: // There is no sign of a stop.
	case g.Lock == "": // The guest has stopped while its node stayed up. The stop may be logged on g.Node or on last.node.
		if onPurpose, _ := stoppedOnPurpose(ctx, t, g, last.since, last.node); !onPurpose {
			t.Warn(g.Node, fmt.Sprintf("%s is not running on %s, but was running before. To start it, run on %[2]s: %s start %d",
				g, g.Node, g.Kind.Tool(), g.ID))
			t.Record(g.Node, stillDown)
		}
	default: // The guest has stopped and is locked, for example by a backup or a failed migration.
		t.Warn(g.Node, fmt.Sprintf("%s is not running on %s and is locked (%s)", g, g.Node, g.Lock))
		if !backupWillRestartGuest(ctx, t, g, last) {
			t.Record(g.Node, stillDown)
		}
	}
}

// backupWillRestartGuest is true for a guest that was shut down for its backup, but not for one that has crashed during it.
func backupWillRestartGuest(ctx context.Context, t module.Target, g guest.Guest, last *guestHistory) bool {
	onPurpose, _ := stoppedOnPurpose(ctx, t, g, last.since, last.node)
	return (onPurpose || isShutDownByBackup(ctx, t, g)) && g.Lock == "backup"
}

func (o outage) describe(g guest.Guest) string {
	return fmt.Sprintf("%s went down with %s, for at most %s", g, o.node, humanize.Span(o.maxDuration))
}
