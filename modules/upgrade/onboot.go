package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// When a node boots, it starts every guest that has the option onboot. During an upgrade that can be wrong: somebody
// may have stopped the guest on purpose, or the guest must wait for another one. The drain (type emptying) turns onboot
// off for such guests, and notes them in the drain record (type ledger). The return to service (type filling) turns it
// on again.

func onbootID(node, sid string) string { return node + "/onboot/" + sid }

// suspendOnboot returns changes that turn off onboot for the guests that the node's boot must not start. It adds these
// guests to the drain record.
func (e emptying) suspendOnboot(record *ledger) []module.Change {
	var changes []module.Change
	for _, g := range e.guestsNotToAutostart(record) {
		why := e.whyNoAutostart(record, g)
		record.OnbootOff = union(record.OnbootOff, []string{g.SID()})
		changes = append(changes, module.Change{
			ID: onbootID(e.node, g.SID()), Host: e.node, Action: module.Update,
			Summary: fmt.Sprintf("turn off onboot of %s until %s is back: %s", g, e.node, why),
			Facts:   []any{g.String()},
			Undo: &module.Undo{
				Host: e.node, Summary: "turn on onboot of " + g.String(), State: "onboot is off for " + g.String(),
				Command: restoreOnbootCommand(g),
				Minor:   true, // not worth a notification
				Apart:   true, // runs even if another undo has failed
				ByHand:  fmt.Sprintf("%s set %d --onboot 1", g.Kind.Tool(), g.ID),
			},
			Apply: func(ctx context.Context, t module.Target) error {
				if g.Lock != hibernated {
					if err := e.awaitUnlocked(ctx, t, g); err != nil {
						return err
					}
				}
				return runOn(ctx, t, e.node, "turn off onboot of "+g.String(), disableOnbootCommand(g))
			},
		})
	}
	return changes
}

// hibernated is the lock of a VM that is suspended to disk. It lasts until the VM is started.
const hibernated = "suspended"

func disableOnbootCommand(g guest.Guest) transport.Command {
	argv := []string{g.Kind.Tool(), "set", strconv.Itoa(g.ID), "--onboot", "0"}
	return transport.Command{Argv: append(argv, skipLock(g)...), Mutates: true, Timeout: time.Minute}
}

// skipLock returns the options that let qm change a hibernated VM.
func skipLock(g guest.Guest) []string {
	if g.Kind == guest.VM && g.Lock == hibernated {
		return []string{"--skiplock", "1"}
	}
	return nil
}

// awaitBootScript waits up to 30 minutes for pve-guests, which reads onboot only after quorum and the node's
// startall-onboot-delay (pve-manager 8.4 to 9.2.11, pve-guests.service).
const awaitBootScript = `n=0
while systemctl show -p ActiveState -p Job pve-guests.service | grep -qE '^(ActiveState=activating|Job=[1-9])'; do
	n=$((n + 1))
	[ "$n" -le 900 ] || { echo "pve-guests.service is still starting guests" >&2; exit 1; }
	sleep 2
done
`

const awaitBootLimit = 30 * time.Minute

// restoreOnbootScript turns onboot of a guest ($2, with the program $1) on again, unless the guest is gone.
// It ends without a newline, so that options can be appended to its last command.
const restoreOnbootScript = awaitBootScript + `grep -q "\"$2\":" /etc/pve/.vmlist
[ $? != 1 ] || exit 0
exec "$1" set "$2" --onboot 1`

func restoreOnbootCommand(g guest.Guest) transport.Command {
	return transport.Command{
		Script: strings.Join(append([]string{restoreOnbootScript}, skipLock(g)...), " "), Argv: []string{g.Kind.Tool(), strconv.Itoa(g.ID)},
		Mutates: true, Timeout: awaitBootLimit + 2*time.Minute,
	}
}

// restoreOnboot reverts suspendOnboot, on the node that each guest is on now.
func (f filling) restoreOnboot() []module.Change {
	cluster, drainRecord := f.w, f.l
	var out []module.Change
	for _, g := range cluster.Guests {
		if g.OnBoot || !slices.Contains(drainRecord.OnbootOff, g.SID()) {
			continue
		}
		id, what := onbootID(f.node, g.SID()), "turn on onboot of "+g.String()+" again"
		out = append(out, module.Change{
			ID: id + "/restore", Host: f.node, Action: module.Update, Summary: what, Undoes: []string{id},
			Facts: []any{g.String()},
			Apply: func(ctx context.Context, t module.Target) error {
				return runOn(ctx, t, g.Node, what, restoreOnbootCommand(g))
			},
		})
	}
	return out
}
