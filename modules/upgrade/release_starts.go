package upgrade

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Normally the undos that start a drain's guests come from the run's journal. This file rebuilds them from the drain
// record on the node alone, so that a controller without that journal can return the node to service.

// startInPlaceScript starts the guest $3 (vm:100) on the node $7. pxrun leaves a file, stoppedNotes plus $3, for each
// guest that it shuts down. Without that file, the script defines and calls revive, which starts the guest unless a
// person has stopped it. With the file, it runs startScript, whose arguments are $1 to $6.
var startInPlaceScript = `(
if [ ! -e "` + stoppedNotes + `$3" ]; then
` + reviveFunc + `revive "$3" "$7"
exit
fi
` + startScript + `
) || exit`

// StartUndos derives undos from a drain record, for the guests that went down with the node and are still stopped there.
// Undos run from last to first, so the guests that others depend on are last. HA starts its own guests.
func StartUndos(f drainrecord.Facts, site *guest.Site) []module.Undo {
	cluster := &world{Site: site}
	cluster.addRecordedServers(f.Record) // changes Startup in site.Guests, so that infrastructure guests sort first
	inStartOrder := slices.SortedStableFunc(slices.Values(site.Guests), guest.StartOrder)
	var starts []module.Undo
	for _, g := range slices.Backward(inStartOrder) {
		entry, _ := f.Record.Find(g.SID())
		stopped := g.Node == f.Node && !slices.Contains(f.Running, g.SID())
		if !stopped || !entry.DownWithNode() || g.ByHA() {
			continue
		}
		drain := emptying{node: f.Node}
		command := transport.Command{Script: startInPlaceScript, Argv: append(drain.startArgs(g), f.Node), Mutates: true, Timeout: 2 * startLimit}
		starts = append(starts, module.Undo{
			Host: f.Node, About: f.Node, Summary: "start " + g.String(), State: g.String() + " is shut down",
			Apart:   true,                               // runs even if another undo has failed
			Guest:   drain.startedHere(g),               // for the report
			Command: cluster.withStartOrder(g, command), // adds the waits for the boot and for the guest's storages
		})
	}
	return starts
}
