package upgrade

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// A ledger is a drain record.
type (
	ledger      = drainrecord.Record
	ledgerGuest = drainrecord.Guest
)

const ledgerFile = drainrecord.File

// readLedger reads the ledger of a node; nil if there is none.
func readLedger(ctx context.Context, t module.Target, node string) (*ledger, error) {
	open, _, err := readLedgers(ctx, t, node)
	return open, err
}

// readLedgers reads the ledger of a node or, if there is none, the one that was closed last.
func readLedgers(ctx context.Context, t module.Target, node string) (open, closed *ledger, err error) {
	r, err := members.Try(ctx, t, node, ledgerProbe)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: cannot read %s: %w", node, ledgerFile, err)
	}
	return parseLedgers(node, r)
}

var ledgerProbe = transport.Command{
	Script:  `if [ -e "$1" ]; then exec cat "$1"; elif [ -e "$2" ]; then echo closed; exec cat "$2"; fi`,
	EmptyIf: "[ ! -e " + ledgerFile + " ] && [ ! -e " + ranFile + " ]",
	Argv:    []string{ledgerFile, ranFile}, Timeout: 20 * time.Second,
}

// parseLedgers reads the answer to ledgerProbe.
func parseLedgers(node string, r transport.Result) (open, closed *ledger, err error) {
	if text, ok := bytes.CutPrefix(r.Stdout, []byte("closed\n")); ok {
		if l, err := drainrecord.Parse(text); err == nil { // a damaged one must not keep the node from being drained
			closed = &l
		}
		return nil, closed, nil
	}
	if r.Exit != 0 {
		return nil, nil, fmt.Errorf("%s: cannot read %s: %s", node, ledgerFile, string(r.Stderr))
	}
	if len(r.Stdout) == 0 {
		return nil, nil, nil
	}
	l, err := drainrecord.Parse(r.Stdout)
	if err != nil {
		return nil, nil, gates.UnreadRecordRefusal(node, drainrecord.File, r.Stdout)
	}
	return &l, nil, nil
}

// claimFiles is the prefix of one file for each run that still needs the ledger.
const claimFiles = notesDir + "/drain-"

const claimedScript = `claimed() { set -- ` + claimFiles + `*; [ -e "$1" ]; }
`

// claimLedgerScript adds a claim ($2) to the ledger ($1). A ledger without claims was written by an older version.
const claimLedgerScript = claimedScript + `umask 077
mkdir -p ` + notesDir + ` || exit 1
if [ -e "$1" ]; then claimed || : >` + claimFiles + `0; else rm -f ` + claimFiles + `*; fi
: >"` + claimFiles + `$2" || exit 1
`

func writeLedger(ctx context.Context, t module.Target, l ledger) error {
	data, err := json.Marshal(l)
	if err != nil {
		return err
	}
	data = append(data, '\n')
	script := withBaseline(claimLedgerScript + safefile.WriteRecord(data))
	return runOn(ctx, t, l.Node, "write the drain record", transport.Command{
		Script: script, Argv: []string{ledgerFile, l.Claim()}, Stdin: data, Mutates: true, Timeout: (10 + 2*baselineSeconds) * time.Second,
	})
}

func dropLedger(ctx context.Context, t module.Target, node string) error {
	return runOn(ctx, t, node, "remove the drain record", transport.Command{Script: dropLedgerScript, Mutates: true, Timeout: 30 * time.Second})
}

// ranFile is the ledger of a node that is in service again.
const ranFile = notesDir + "/ran.json"

const closeLedgerScript = `if [ -e ` + ledgerFile + ` ]; then
	sed "s/^{/{\"released\":$(date +%s),/" ` + ledgerFile + ` >` + ranFile + `
fi
rm -f ` + baselineFile + ` ` + ledgerFile

// dropLedgerScript removes what any drain has noted on the node.
const dropLedgerScript = closeLedgerScript + ` ` + stoppedNotes + `* ` + claimFiles + `*`

// unclaimLedgerScript gives up a claim ($1), and the ledger with the last one. The note of a stopped guest stays until that guest is started.
const unclaimLedgerScript = claimedScript + `rm -f "` + claimFiles + `$1" || exit 1
claimed && exit 0
` + closeLedgerScript

// revertDrainRecordScript is the last undo of a drain of the node $2. It gives up the claim $1. If no other run has a claim,
// it first hands the suspended guests back to HA. Before all this, it restores a kernel pin that the boot loader has lost.
var revertDrainRecordScript = restoreKernelPinScript + haStateScript + haManagerScript + `
others=$(ls ` + claimFiles + `* 2>/dev/null | grep -v -e "-$1\$")
if [ -z "$others" ] && [ -e ` + ledgerFile + ` ]; then
	for entry in $(sed -n 's/.*"ignored":{\([^}]*\)}.*/\1/p' ` + ledgerFile + ` | tr -d '"' | tr , ' '); do
		[ "$(ha_state "${entry%:*}")" != ignored ] || ha_manager set "${entry%:*}" --state "${entry##*:}" || exit 1
	done
fi
` + unclaimLedgerScript

// stoppedNotes is where the time is noted at which a guest was stopped, one file for each.
const stoppedNotes = pve.StopNotes

var errNoCluster = errors.New(`the runbook does not specify a cluster: add "cluster = cluster.<name>" to the runbook`)
