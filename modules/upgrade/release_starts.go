package upgrade

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Suppose that a drain has shut a guest down, and the controller is then lost with its journal. The undo that starts the
// guest is lost too. This file rebuilds such undos from the drain record on the node, so that another controller can
// return the node to service.

// StartUndos returns an undo for each guest that went down with the node and is still stopped there, except for HA
// guests, which the HA manager starts. Undos run from last to first, so the list is in reverse start order.
func StartUndos(f drainrecord.Facts, site *guest.Site) []module.Undo {
	// The record says which guests others depend on, such as a storage VM. This moves them forward in the site's start order.
	cluster := &world{Site: site}
	cluster.addRecordedServers(f.Record)
	inStartOrder := slices.SortedStableFunc(slices.Values(site.Guests), guest.StartOrder)

	var undos []module.Undo
	for _, g := range slices.Backward(inStartOrder) {
		entry, _ := f.Record.Find(g.SID())
		stoppedOnNode := g.Node == f.Node && !slices.Contains(f.Running, g.SID())
		if stoppedOnNode && entry.DownWithNode() && !g.ByHA() {
			undos = append(undos, rebuildStartUndo(cluster, f.Node, g))
		}
	}
	return undos
}

// rebuildStartUndo returns the undo that starts one guest. It uses the same helpers as the original drain.
func rebuildStartUndo(cluster *world, node string, g guest.Guest) module.Undo {
	drain := emptying{node: node}
	command := transport.Command{Script: startOrReviveScript, Argv: append(drain.startArgs(g), node), Mutates: true, Timeout: 2 * startLimit}
	return module.Undo{
		Host: node, About: node, Summary: "start " + g.String(), State: g.String() + " is shut down",
		Apart:   true,                               // runs even if another undo has failed
		Guest:   drain.startedHere(g),               // for the report
		Command: cluster.withStartOrder(g, command), // adds the waits for the boot and for the guest's storages
	}
}

// startOrReviveScript starts a guest. Its arguments are the six from startArgs, of which $3 names the guest (vm:100),
// followed by the node as $7. pxrun leaves a file for each guest that it shuts down, which tells two cases apart:
//
//   - Without the file, a person may have stopped the guest on purpose. The shell function revive, which reviveFunc
//     defines, checks that before it starts the guest.
//   - With the file, pxrun has stopped the guest. startScript, the normal undo of a shutdown, starts it.
var startOrReviveScript = `(
if [ ! -e "` + stoppedNotes + `$3" ]; then
` + reviveFunc + `revive "$3" "$7"
exit
fi
` + startScript + `
) || exit`
