package upgrade

import (
	_ "embed"
	"slices"
	"strconv"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/plan/gueststart"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// When a drain is reverted, the guests that ran before it must run again, also those that a failed migration has left
// stopped. To start such a guest is to "revive" it.
//
// This file assembles the shell scripts that do so. They cannot be Go code, because an undo is a command that is stored
// in the journal, so that any later run can execute it. The variables named ...Func and ...Funcs only define shell
// functions. reviveHAScript and revertDrainRecordScript call them from the undos of a drain.
//
// ledgerFile is the path of the drain record. stoppedNotes is the prefix of the files in which pxrun notes each guest
// that it has shut down.
//
// If the controller is lost with its journal, StartUndos rebuilds the undos that start guests from the drain record.

// reviveFunc defines the shell function "revive GUEST HOME TARGET". GUEST has the form vm:100, HOME is the node on
// which it ran, and TARGET is the node to which it was to migrate. revive starts the guest, or fails with its name.
//
// revive skips a guest that a person has stopped or removed. A guest that is down on TARGET first returns to HOME: the
// guest is known to run there, and a stopped VM may migrate to an older version.
var reviveFunc = haStateScript + haManagerScript + remoteNodeFuncs + taskLogFuncs + // functions that revive calls
	"\nstart_function=" + shellescape.Quote(guest.StartFunc) + // the code that starts a guest
	"\nlocked=" + strconv.Itoa(gueststart.LockedExit) + "\n" + // its exit status for a locked guest
	shellfile.Fill(reviveFile, "caveat", module.UndoCaveat, "stopped", stoppedNotes, "ledger", ledgerFile) + "\n"

//go:embed drain_revive.sh
var reviveFile string

// reviveAllFunc defines the shell function "revive_all HOME PATTERN", which reads a drain record from standard input.
// The record gives each guest a fate, such as "stops". revive_all revives the guests whose fate matches PATTERN, and
// prints those that stay down.
var reviveAllFunc = reviveFunc + guest.RunningFunc + reviveAllFile

//go:embed drain_revive_all.sh
var reviveAllFile string

// reviveAllTimeout is the timeout of a command that calls revive_all.
const reviveAllTimeout = time.Hour

// reviveHAScript is the end of leaveScript, the undo that takes the node $1 out of HA maintenance mode. If the node is
// up, it reads the drain record there, and revives the guests that the HA manager was to migrate.
// leaveScript defines the functions "up", which tests that the node is online, and "on NODE COMMAND".
//
// A guest that stays down causes only a warning (a line that begins with module.UndoCaveat), so that the later undo
// revertDrainRecordScript still runs. That undo tries the guest again, and fails if it stays down.
const reviveHAScript = `
if up; then
	lost=$(on "$1" "cat ` + ledgerFile + `" 2>/dev/null | revive_all "$1" ` + drainrecord.StoredMovesByHA + `) ||
		echo "` + module.UndoCaveat + `$lost"
fi`

// revertDrainRecordScript is the last undo of a drain of the node $2. Each run that still needs the drain record has a
// "claim" on it, which is a file on the node. The script removes the claim $1. If no other claim exists, it first
// hands the suspended guests back to HA, and revives all guests of the record.
// If a guest stays down, the script fails and keeps the claim.
// Before all this, it restores a kernel pin that the boot loader has lost.
var revertDrainRecordScript = restoreKernelPinScript + reviveAllFunc +
	shellfile.Fill(revertDrainRecordFile, "claims", claimFiles, "ledger", ledgerFile) + "\n" + unclaimLedgerScript

//go:embed drain_revert_record.sh
var revertDrainRecordFile string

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
