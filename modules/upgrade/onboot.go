package upgrade

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// When a node boots, it starts every guest that has the option onboot. During an upgrade that can be wrong: somebody
// may have stopped the guest on purpose, or the guest must wait for another one. The drain (type emptying) turns onboot
// off for such guests, and notes them in the drain record (type ledger). The return to service (type filling) turns it
// on again. reboot_onboot.go does the same for a reboot without a drain.
//
// These guests are selected:
//
//  1. Guests that were not running, and must stay stopped. A small cluster (one or two nodes) keeps all of them off.
//     A larger one lets the boot start those that should run, such as a guest that the update has crashed.
//  2. In a small cluster, guests that would start out of order. If the drain stops a database with
//     order 1 and no onboot, the boot must not start the application with order 2.
//  3. Guests that need a "server", such as a storage VM, which is down with the node too.
//
// Running guests that provide network access or DNS are never selected, because pxrun may need them to reach the node.

func onbootID(node, sid string) string { return node + "/onboot/" + sid }

// suspendOnboot returns changes that turn off onboot for the guests that the node's boot must not start. It adds these
// guests to the drain record.
func (e emptying) suspendOnboot(record *ledger) []module.Change {
	var changes []module.Change
	for _, g := range e.guestsNotToAutostart(record) {
		changes = append(changes, e.suspendOnbootOf(record, g, e.whyNoAutostart(record, g)))
	}
	return changes
}

// suspendOnbootOf is suspendOnboot for one guest.
func (e emptying) suspendOnbootOf(record *ledger, g guest.Guest, why string) module.Change {
	record.OnbootOff = lists.SortedSet(record.OnbootOff, []string{g.SID()})
	return module.Change{
		ID: onbootID(e.node, g.SID()), Host: e.node, Action: module.Update,
		Summary: fmt.Sprintf("turn off onboot of %s until %s is back: %s", g, e.node, why),
		Undo: &module.Undo{
			Host: e.node, Summary: "turn on onboot of " + g.String(), State: "onboot is off for " + g.String(),
			Command: restoreOnbootCommand(g),
			Minor:   true, // not worth a notification
			Apart:   true, // runs even if another undo has failed
			ByHand:  fmt.Sprintf("%s set %d --onboot 1", g.Kind.Tool(), g.ID),
		},
		Apply: func(ctx context.Context, t module.Target) error {
			if g.Lock != hibernated && g.Lock != "backup" {
				if err := e.awaitUnlocked(ctx, t, g); err != nil {
					return err
				}
			}
			return runOn(ctx, t, e.node, "turn off onboot of "+g.String(), onbootCommand(suspendOnbootScript, g))
		},
	}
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

// setOnbootScript defines set_onboot TOOL ID VALUE. It edits the file if the tool fails: an update may have broken the
// tool, or the guest has a lock that keeps the tool out, but does not keep the boot from starting the guest.
var setOnbootScript = moves.EditFunc + `set_onboot() {
	"$1" set "$2" --onboot "$3" && return
	for conf in /etc/pve/nodes/*/*/"$2.conf"; do
		lock=$(sed -n '/^\[/q; s/^lock: //p' "$conf") || return
		case $lock in '' | backup | suspended) ;; *) return 1 ;; esac
		edit_configs '^onboot:' "1,/^\[/s/^onboot:.*/onboot: $3/" "$conf" || return
	done
}
`

// suspendOnbootScript turns onboot of a guest ($2, with the program $1) off. On a node that has only just booted, the
// guest may be stopped only because pve-guests has not started it yet.
var suspendOnbootScript = setOnbootScript + awaitBootScript + `if [ "$n" != 0 ] && "$1" status "$2" | grep -q running; then exit 0; fi
set_onboot "$1" "$2" 0`

// restoreOnbootScript turns it on again, unless the guest is gone.
var restoreOnbootScript = setOnbootScript + awaitBootScript + `grep -q "\"$2\":" /etc/pve/.vmlist
[ $? != 1 ] || exit 0
set_onboot "$1" "$2" 1`

func onbootCommand(script string, g guest.Guest) transport.Command {
	return transport.Command{
		Script: script, Argv: []string{g.Kind.Tool(), strconv.Itoa(g.ID)}, Mutates: true, Timeout: awaitBootLimit + 2*time.Minute,
	}
}

func restoreOnbootCommand(g guest.Guest) transport.Command {
	return onbootCommand(restoreOnbootScript, g)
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
			Apply: func(ctx context.Context, t module.Target) error {
				return runOn(ctx, t, g.Node, what, restoreOnbootCommand(g))
			},
		})
	}
	return out
}

// guestsNotToAutostart returns the guests that the node's boot must not start. The drain record lists those that ran.
func (e emptying) guestsNotToAutostart(record *ledger) []guest.Guest {
	selected := lists.Map(slices.Concat(e.guestsToKeepStopped(record), e.guestsDelayedByOrder(record)), guest.Guest.SID)
	return lists.Filter(e.w.Guests, func(g guest.Guest) bool {
		if _, ran := record.Find(g.SID()); ran && e.w.servers.Has(g.ID, infra.NetworkAccess, infra.SoleDNS) {
			return false
		}
		return slices.Contains(selected, g.SID()) || e.startsAfterServer(record, g)
	})
}

// bootWouldStart reports whether the node's boot starts g. Despite onboot, it skips templates, HA guests and most
// locked guests.
func (e emptying) bootWouldStart(g guest.Guest) bool { return g.Node == e.node && g.Autostarts() }

// guestsToKeepStopped applies rule 1.
func (e emptying) guestsToKeepStopped(record *ledger) []guest.Guest {
	return lists.Filter(e.w.Guests, func(g guest.Guest) bool {
		_, wasRunning := record.Find(g.SID())
		isSwitchedOff := slices.ContainsFunc(e.keepStopped, func(other guest.Guest) bool { return other.ID == g.ID })
		return isSwitchedOff || (e.w.isSmallCluster() && e.bootWouldStart(g) && !wasRunning)
	})
}

// guestsDelayedByOrder applies rule 2.
func (e emptying) guestsDelayedByOrder(record *ledger) []guest.Guest {
	if !e.w.isSmallCluster() {
		return nil
	}
	// Find the first guest in the start order that the drain stops and the boot does not start.
	firstRankWithoutOnboot := math.MaxInt
	for _, g := range e.w.Guests {
		if entry, _ := record.Find(g.SID()); entry.Fate == rolling.StopsIt && !g.OnBoot {
			firstRankWithoutOnboot = min(firstRankWithoutOnboot, g.Startup.Rank())
		}
	}
	return lists.Filter(e.w.Guests, func(g guest.Guest) bool {
		entry, _ := record.Find(g.SID())
		wouldStartTooEarly := entry.Fate == rolling.StopsIt && g.Startup.Rank() > firstRankWithoutOnboot
		return e.bootWouldStart(g) && wouldStartTooEarly
	})
}

// startsAfterServer applies rule 3.
func (e emptying) startsAfterServer(record *ledger, g guest.Guest) bool {
	entry, _ := record.Find(g.SID())
	stoppedByDrain := entry.Fate == rolling.StopsIt
	startedByBoot := g.OnBoot && g.Node == e.node
	if !stoppedByDrain || !startedByBoot {
		return false
	}
	return slices.ContainsFunc(e.w.servers.Guests(), func(server guest.Guest) bool {
		serverEntry, _ := record.Find(server.SID())
		return serverEntry.DownWithNode() && e.w.servers.NeedsToStart(g, server.ID)
	})
}

// findSwitchedOff finds the guests that the node's boot would start, although somebody has stopped them before or during
// the run. The drain keeps the result in e.keepStopped.
func (e emptying) findSwitchedOff(ctx context.Context, t module.Target) []guest.Guest {
	stopped := lists.Filter(e.w.Guests, func(g guest.Guest) bool {
		runs, known := e.w.Runs(g)
		return e.bootWouldStart(g) && known && !runs
	})
	if len(stopped) == 0 || t.Cluster() == nil {
		return stopped
	}
	record := readFound(ctx, t)
	if t.Upgrade().RollsBack() {
		e.w.addUnseen(ctx, t, record)
	}
	c := newClosing(t)
	c.selects = func(id int, _ asfound.Guest) bool {
		return slices.ContainsFunc(stopped, func(g guest.Guest) bool { return g.ID == id })
	}
	states := c.judge(ctx, e.w, record, c.selected(record))
	return lists.Filter(stopped, func(g guest.Guest) bool {
		_, hasRun := record.Guests[g.ID]
		v := states.of(g.ID)
		return !hasRun || v.IsMeant() || v.Forgotten
	})
}

// whyNoAutostart returns the reason that the plan shows for a guest of guestsNotToAutostart. A guest that was running
// is selected by rule 3 or 2, and any other by rule 1.
func (e emptying) whyNoAutostart(record *ledger, g guest.Guest) string {
	if e.startsAfterServer(record, g) {
		return "the guest must wait for an infrastructure guest"
	}
	if entry, _ := record.Find(g.SID()); entry.Fate == rolling.StopsIt {
		return "the guest must start after another guest that has no onboot"
	}
	return mustStayStopped
}

const mustStayStopped = "the guest must stay stopped"
