package upgrade

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// startInPlaceScript takes the arguments of startScript, and then the node. Without the note of a shutdown by pxrun, the
// task log decides whether a person has stopped the guest.
var startInPlaceScript = `(
if [ ! -e "` + stoppedNotes + `$3" ]; then
` + reviveScript + `revive "$3" "$7"
exit
fi
` + startScript + `
) || exit`

// StartUndos derives undos from a drain record, for the guests that went down with the node and are still stopped there.
// Undos run from last to first, so the guests that others depend on are last. Each start waits for the guest's storages.
func StartUndos(f drainrecord.Facts, site *guest.Site) []module.Undo {
	w := &world{Site: site}
	w.addRecordedServers(f.Record)
	var starts []module.Undo
	for _, g := range slices.Backward(slices.SortedStableFunc(slices.Values(site.Guests), guest.StartOrder)) {
		was, _ := f.Record.Find(g.SID())
		stopped := g.Node == f.Node && !slices.Contains(f.Running, g.SID())
		if !stopped || !was.DownWithNode() || g.ByHA() {
			continue
		}
		e := emptying{node: f.Node}
		command := transport.Command{Script: startInPlaceScript, Argv: append(e.startArgs(g), f.Node), Mutates: true, Timeout: 2 * startLimit}
		starts = append(starts, module.Undo{
			Host: f.Node, About: f.Node, Summary: "start " + g.String(), State: g.String() + " is shut down", Apart: true, Guest: e.startedHere(g),
			Command: w.withStartOrder(g, command),
		})
	}
	return starts
}
