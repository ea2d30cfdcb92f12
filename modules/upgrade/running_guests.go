package upgrade

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/moves"
	"github.com/sourcegraph/conc"
)

// After a node has returned to service, pxrun checks that its guests run again. Such checks only ask which guests run where.
// readWholeCluster would also read each node's capacity, votes and servers, so this file has cheaper reads for them.
//
// The answer has two parts. Any one node can list all guests of the cluster, as a guest.Site. Each node is then asked which of
// its own guests run, which gives a guest.Node. A world holds both parts.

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

	// A backup starts the QEMU process of a stopped VM. askIdleMachines corrects site, so that such a VM counts as stopped.
	w := &world{Site: site}
	w.askIdleMachines(ctx, t)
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
	w.askIdleMachines(ctx, t)
	w.recordCensus(t)
	return w, nil
}

// readRunningOn asks each of the named nodes which guests run on it. A node that fails has the error in Err.
func readRunningOn(ctx context.Context, t module.Target, names []string) map[string]*guest.Node {
	read := wait.All(names, maxParallelGuestReads, func(name string) *guest.Node {
		conn, err := t.Conn(ctx, name)
		if err != nil {
			return &guest.Node{Name: name, Err: err}
		}
		running, err := guest.ReadRunning(ctx, name, conn)
		return &guest.Node{Name: name, Running: running, Err: err}
	})
	nodes := map[string]*guest.Node{}
	for _, n := range read {
		nodes[n.Name] = n
	}
	return nodes
}
