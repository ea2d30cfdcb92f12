package upgrade

import (
	_ "embed"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// reviveScript is how the undos of a drain end: a guest that ran runs again, or the undo names it and fails. It is shell
// because an undo is data that any later run can carry out.
//
// revive leaves a guest that a person has stopped or removed. One that is down on the node that it was sent to goes
// home first: it has run there, and a stopped VM may go to an older version.
var reviveScript = haStateScript + haManagerScript + olderScript + ordersScript +
	"\nstart_function=" + shellescape.Quote(guest.StartFunc) + "\n" +
	shellfile.Fill(reviveFile, "caveat", module.UndoCaveat, "stopped", stoppedNotes, "ledger", ledgerFile) + "\n"

//go:embed drain_revive.sh
var reviveFile string

// reviveAllScript adds revive_all, which does that for the guests of a ledger, and prints those that stay down.
var reviveAllScript = reviveScript + guest.RunningFunc + reviveAllFile

//go:embed drain_revive_all.sh
var reviveAllFile string

// reviveLimit bounds revive_all.
const reviveLimit = time.Hour

// reviveHAScript follows the end of the maintenance of a node ($1). The ledger's undo is the one that fails for a guest,
// but it is not reached if another has failed.
const reviveHAScript = `
if up; then
	lost=$(on "$1" "cat ` + ledgerFile + `" 2>/dev/null | revive_all "$1" ` + drainrecord.StoredMovesByHA + `) ||
		echo "` + module.UndoCaveat + `$lost"
fi`

// revertDrainRecordScript gives up a claim ($1) on the ledger of a node ($2). The last one goes only when all guests run.
var revertDrainRecordScript = restorePinScript + reviveAllScript + `others=$(ls ` + claimFiles + `* 2>/dev/null | grep -v -e "-$1\$")
if [ -z "$others" ] && [ -e ` + ledgerFile + ` ] && ! lost=$(revive_all "$2" '[a-z]*' <` + ledgerFile + `); then
	echo "$lost. Fix that and run pxrun release $2, or name the guest in may_stop of the runbook release_nodes" >&2
	exit 1
fi
` + unclaimLedgerScript
