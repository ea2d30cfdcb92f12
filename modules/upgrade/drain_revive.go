package upgrade

import (
	_ "embed"
	"strconv"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/plan/gueststart"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// reviveScript defines the shell function revive, the last step of a drain's undos. It starts a guest that ran before
// the drain, or fails with the guest's name. It is a shell script because undos are stored as data that any later run
// can execute.
//
// revive skips a guest that a person has stopped or removed. A guest that is down on its migration target first
// returns to its original node: the guest is known to run there, and a stopped VM may migrate to an older version.
var reviveScript = haStateScript + haManagerScript + olderScript + ordersScript +
	"\nstart_function=" + shellescape.Quote(guest.StartFunc) + "\nlocked=" + strconv.Itoa(gueststart.LockedExit) + "\n" +
	shellfile.Fill(reviveFile, "caveat", module.UndoCaveat, "stopped", stoppedNotes, "ledger", ledgerFile) + "\n"

//go:embed drain_revive.sh
var reviveFile string

// reviveAllScript adds revive_all, which calls revive for the guests of a drain record, and prints the guests that
// stay down.
var reviveAllScript = reviveScript + guest.RunningFunc + reviveAllFile

//go:embed drain_revive_all.sh
var reviveAllFile string

// reviveAllTimeout bounds revive_all.
const reviveAllTimeout = time.Hour

// reviveHAScript starts the HA guests after a node ($1) has left maintenance mode. It only warns about guests that
// stay down. The undo of the drain record fails for such guests, but does not run if an earlier undo has failed.
const reviveHAScript = `
if up; then
	lost=$(on "$1" "cat ` + ledgerFile + `" 2>/dev/null | revive_all "$1" ` + drainrecord.StoredMovesByHA + `) ||
		echo "` + module.UndoCaveat + `$lost"
fi`

// revertDrainRecordScript removes a claim ($1) on the drain record of a node ($2). The last claim is removed only when
// all guests are running.
var revertDrainRecordScript = restorePinScript + reviveAllScript + `others=$(ls ` + claimFiles + `* 2>/dev/null | grep -v -e "-$1\$")
if [ -z "$others" ] && [ -e ` + ledgerFile + ` ]; then
	lost=$(revive_all "$2" '[a-z]*' <` + ledgerFile + `) || {
		failure=$?
		echo "$lost. Fix that and run pxrun release $2, or name the guest in may_stop of the runbook release_nodes" >&2
		exit "$failure"
	}
fi
` + unclaimLedgerScript
