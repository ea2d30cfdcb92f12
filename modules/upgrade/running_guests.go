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

// Many checks only ask which guests run. They use this file instead of a full reading of the cluster, which also has
// each node's capacity, votes and servers.

// readRunningOn returns nodes of which only the running guests are known.
func readRunningOn(ctx context.Context, t module.Target, names []string) map[string]*guest.Node {
	read := wait.All(names, 64, func(name string) *guest.Node {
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

// readGuestsOf reads the cluster's guests, preferably from the node actor. It asks the nodes that have a guest of the
// record which of their guests run.
func readGuestsOf(ctx context.Context, t module.Target, actor string, record ledger) (*guest.Site, error) {
	site, err := moves.Read(ctx, t, actor)
	if err != nil {
		return nil, err
	}
	var nodes []string
	for _, g := range site.Guests {
		if _, recorded := record.Find(g.SID()); recorded {
			nodes = lists.AppendNew(nodes, g.Node)
		}
	}
	nodes = slices.DeleteFunc(nodes, func(node string) bool {
		_, inventoried := t.Site().Host(node)
		return !inventoried || !site.Online(node)
	})
	site.Nodes = readRunningOn(ctx, t, nodes)
	(&world{Site: site}).askIdleMachines(ctx, t)
	return site, nil
}

// readCensus reads the guests and the boots of all nodes, and records their census. If the first quorate node cannot
// list the guests, it reads the whole cluster, which tries the other nodes and explains a failure.
func readCensus(ctx context.Context, t module.Target) (*world, error) {
	w := &world{}
	var running map[string]*guest.Node
	var both conc.WaitGroup
	both.Go(func() { w.states = gates.ReadStates(ctx, t.Cluster().Nodes, pve.CorosyncQuery{}, t.Conn).States })
	both.Go(func() { running = readRunningOn(ctx, t, t.Cluster().Nodes) })
	both.Wait()
	actors := w.actors("", nil)
	if len(actors) == 0 {
		return look(ctx, t, "", nil)
	}
	site, err := moves.ReadFrom(ctx, t, actors[0])
	if err != nil {
		return look(ctx, t, "", nil)
	}
	w.Site, w.actor = site, actors[0]
	w.takeNodes(running)
	w.askIdleMachines(ctx, t)
	w.recordCensus(t)
	return w, nil
}
