package upgrade

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// ledger is what drain writes on a node before it touches it, and release works off: what was where, and what was set. It lies
// on the node's own disk, so that it outlives a restart of the node and the end of pxrun.
type ledger struct {
	Run   string `json:"run"`
	Node  string `json:"node"`
	Since int64  `json:"since"` // seconds since 1970, by the node's clock
	// Released is when the node was given back; 0 as long as it is not.
	Released int64 `json:"released,omitempty"`
	// Home says which guests come home: never, moved or balanced.
	Home string `json:"home"`
	// Maintenance says that maintenance was asked for by pxrun, Noout that it has set noout, for NooutHosts of the CRUSH map.
	Maintenance bool          `json:"maintenance,omitempty"`
	Noout       bool          `json:"noout,omitempty"`
	NooutHosts  []string      `json:"noout_hosts,omitempty"`
	NooutFrom   string        `json:"noout_from,omitempty"` // the node on which the notes of it lie
	Guests      []ledgerGuest `json:"guests"`
	// Ignored maps the HA resources that drain has set to "ignored" to the state they had.
	Ignored map[string]string `json:"ignored,omitempty"`
	// OnbootOff are the guests whose onboot option drain has turned off.
	OnbootOff []string `json:"onboot_off,omitempty"`
	// Runs are the runs that have drained the node since it was last in service, oldest first.
	Runs []string `json:"runs,omitempty"`
	// Elsewhere are the guests that ran on other nodes, by their ids in the HA manager.
	Elsewhere []string `json:"elsewhere,omitempty"`
	// QuorumLoss is the drain's allow_quorum_loss, for the later tasks of the same run.
	QuorumLoss bool `json:"quorum_loss,omitempty"`
	// InPlace says that the node is not drained: it is upgraded beside its guests.
	InPlace bool `json:"in_place,omitempty"`
	// Deferred is set if the drain has left the shutdown of guests to the reboot.
	Deferred *deferral `json:"deferred,omitempty"`
	// Load is what the node ran before the drain.
	Load guest.Load `json:"load,omitzero"`
}

// ledgerGuest is a guest that ran on the node, and what was decided for it.
type ledgerGuest struct {
	SID   string `json:"sid"` // vm:100
	Guest string `json:"guest"`
	// Fate is moved, ha (moved by the HA manager), stopped, left, or kept (on a node that is not drained).
	Fate string `json:"fate"`
	To   string `json:"to,omitempty"`
	// State is what the HA manager was told to hold the guest in; "" for a guest that is not under HA.
	State string `json:"state,omitempty"`
	// AtReboot is the policy of a guest that runs on until the node reboots: shutdown or block.
	AtReboot rolling.Policy `json:"at_reboot,omitempty"`
	// Serves is what the cluster gets from the guest.
	Serves []infra.Role `json:"serves,omitempty"`
}

// mayRun reports whether the guest may run on the node while packages are installed.
func (g ledgerGuest) mayRun() bool {
	return g.Fate == fateLeft || g.Fate == fateKept || g.AtReboot != ""
}

// goesDown reports whether the guest may go down with the node.
func (g ledgerGuest) goesDown() bool { return g.Fate == fateLeft && g.AtReboot == "" }

// The fates of guests in a ledger.
const (
	fateMoved   = "moved"
	fateHA      = "ha"
	fateStopped = "stopped"
	fateLeft    = "left"
	fateKept    = "kept"
)

const ledgerFile = health.OutOfService

// noouts are the hosts of the CRUSH map for which pxrun has set noout.
func (l *ledger) noouts() []string {
	if l == nil || !l.Noout {
		return nil
	}
	return l.NooutHosts
}

// find finds a guest by its id in the HA manager.
func (l *ledger) find(sid string) (ledgerGuest, bool) {
	if l == nil {
		return ledgerGuest{}, false
	}
	i := slices.IndexFunc(l.Guests, func(g ledgerGuest) bool { return g.SID == sid })
	if i < 0 {
		return ledgerGuest{}, false
	}
	return l.Guests[i], true
}

// with is the ledger after a decision about guests that are on the node now. What was decided for those that have left stays.
func (l ledger) with(guests []ledgerGuest) ledger {
	kept := slices.DeleteFunc(slices.Clone(l.Guests), func(g ledgerGuest) bool {
		return slices.ContainsFunc(guests, func(n ledgerGuest) bool { return n.SID == g.SID })
	})
	l.Guests = append(kept, guests...)
	return l
}

// readLedger reads the ledger of a node; nil if there is none.
func readLedger(ctx context.Context, t module.Target, node string) (*ledger, error) {
	open, _, err := readLedgers(ctx, t, node)
	return open, err
}

// readLedgers reads the ledger of a node or, if there is none, the one that was closed last.
func readLedgers(ctx context.Context, t module.Target, node string) (open, closed *ledger, err error) {
	r, err := members.Try(ctx, t, node, ledgerProbe)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: read %s: %w", node, ledgerFile, err)
	}
	return parseLedgers(node, r)
}

var ledgerProbe = transport.Command{
	Script: `if [ -e "$1" ]; then cat "$1"; elif [ -e "$2" ]; then echo closed; cat "$2"; fi`,
	Argv:   []string{ledgerFile, ranFile}, Timeout: 20 * time.Second,
}

// parseLedgers reads the answer to ledgerProbe.
func parseLedgers(node string, r transport.Result) (open, closed *ledger, err error) {
	var l ledger
	if text, ok := bytes.CutPrefix(r.Stdout, []byte("closed\n")); ok {
		if json.Unmarshal(text, &l) == nil { // a damaged one must not keep the node from being drained
			closed = &l
		}
		return nil, closed, nil
	}
	if r.Exit != 0 {
		return nil, nil, fmt.Errorf("%s: read %s: %s", node, ledgerFile, string(r.Stderr))
	}
	if len(r.Stdout) == 0 {
		return nil, nil, nil
	}
	if err := json.Unmarshal(r.Stdout, &l); err != nil {
		return nil, nil, fmt.Errorf("%s: %s cannot be parsed: %w\n  look: cat %s\n  next: see what a run has left (pxrun status), then remove the file", node, ledgerFile, err, ledgerFile)
	}
	return &l, nil, nil
}

// takeOver makes a run the ledger's current one.
func (l *ledger) takeOver(run string) {
	if len(l.Runs) == 0 {
		l.Runs = []string{l.Run}
	}
	if !slices.Contains(l.Runs, run) {
		l.Runs = slices.Concat(l.Runs, []string{run})
	}
	l.Run = run
}

// claim numbers the current run among those that share the ledger. Unlike the run's ID, it is already known to a saved plan.
func (l ledger) claim() string { return strconv.Itoa(max(slices.Index(l.Runs, l.Run), 0)) }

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
	return runOn(ctx, t, l.Node, "record the guest placement", transport.Command{
		Script: script, Argv: []string{ledgerFile, l.claim()}, Stdin: data, Mutates: true, Timeout: 30 * time.Second,
	})
}

func dropLedger(ctx context.Context, t module.Target, node string) error {
	return runOn(ctx, t, node, "remove the record of the guest placement", transport.Command{Script: dropLedgerScript, Mutates: true, Timeout: 30 * time.Second})
}

// ranFile is the ledger of a node that is in service again, for the look at all guests when the run is through.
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

// stoppedNotes is where the time is noted at which a guest was stopped, one file for each.
const stoppedNotes = notesDir + "/stopped-"

var errNoCluster = errors.New(`the runbook names no cluster: write "cluster = cluster.<name>" in it`)
