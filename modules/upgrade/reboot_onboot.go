package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// A drain keeps the node's boot from starting stopped guests (onboot.go). The module reboot covers the two other cases:
//
//   - Without a drain in its rolling block, it turns onboot off itself. It lists the guests in the node's drain record, so
//     that a resume, a later run and pxrun release find them.
//   - If a guest is stopped after all that, it refuses to reboot. A rolling block then drains the node again.

// stoppedOnbootProbe prints the ID of each stopped guest whose config mentions onboot. It only spares most reboots a read
// of the cluster. A node without quorum prints nothing: its configs cannot be changed, and its reboot may be the repair.
var stoppedOnbootProbe = transport.Command{
	Script: guest.RunningFunc + `configs=$(grep -lsE '^onboot: *(1|on|yes|true)' /etc/pve/local/qemu-server/*.conf /etc/pve/local/lxc/*.conf)
[ -n "$configs" ] && [ "$(stat -c %a /etc/pve/local)" = 755 ] || exit 0
running=$(running_guests | tr '\n' ' ')
for conf in $configs; do
	id=${conf##*/}
	case $conf in */lxc/*) id=ct:${id%.conf} ;; *) id=vm:${id%.conf} ;; esac
	case " $running" in *" $id "*) ;; *) echo "$id" ;; esac
done`,
	Timeout: askTimeout,
}

// findAutostarts returns the switched-off guests that the node's boot would start, from the answer to stoppedOnbootProbe.
func findAutostarts(ctx context.Context, t module.Target, probed transport.Result) (e emptying, err error) {
	e.node = t.Host().Name
	if probed.Exit != 0 {
		return e, failureOf(e.node, "list the stopped guests with onboot", probed, nil)
	}
	stopped := strings.Fields(probed.Out())
	if len(stopped) == 0 {
		return e, nil
	}
	if e.old, err = readLedger(ctx, t, e.node); err != nil {
		return e, err
	}
	isStoppedByDrain := func(sid string) bool {
		entry, _ := e.old.Find(sid)
		return entry.Fate == rolling.StopsIt
	}
	if len(slices.DeleteFunc(stopped, isStoppedByDrain)) == 0 {
		return e, nil
	}
	site, err := moves.ReadFrom(ctx, t, e.node)
	if err != nil {
		return e, fmt.Errorf("cannot determine which guests the reboot would start: %w", err)
	}
	site.Nodes = readRunningOn(ctx, t, []string{e.node})
	e.w = &world{Site: site, actor: e.node}
	e.w.discountBackups(ctx, t)
	starting, err := e.w.readStartingGuests(ctx, t, e.node)
	e.keepStopped = lists.Filter(e.findSwitchedOff(ctx, t), func(g guest.Guest) bool {
		return !slices.ContainsFunc(starting, func(other guest.Guest) bool { return other.ID == g.ID })
	})
	return e, err
}

// refuseAutostarts is the last check before a reboot that no switched-off guest would start.
func refuseAutostarts(ctx context.Context, t module.Target, probed transport.Result) error {
	e, err := findAutostarts(ctx, t, probed)
	if err != nil && rollbacks.Tolerates(t).BrokenNodes { // The drain has covered all but the guests that were stopped since.
		t.Warn(e.node, err.Error())
		return nil
	}
	if err != nil || len(e.keepStopped) == 0 {
		return err
	}
	why := "the reboot would start guests that have been stopped meanwhile: " + guestList(e.keepStopped)
	cause := fmt.Errorf("%s: %s\n  next: pxrun resume keeps these guests stopped", e.node, why)
	return &module.NeedsDrainError{Cause: cause, Why: why, EmptyAgain: true}
}

// withOnbootSuspended encloses the changes of a reboot without a drain in those that keep stopped guests stopped.
func withOnbootSuspended(ctx context.Context, t module.Target, changes []module.Change) ([]module.Change, error) {
	node := t.Host().Name
	if t.Tasks().RunsEarlierInBlock("drain", node) || forecast.Of(t).On(node).Will(forecast.Drains) {
		return changes, nil
	}
	record, err := readLedger(ctx, t, node)
	if err != nil {
		return nil, err
	}
	reboot, reboots := lists.Find(changes, func(c module.Change) bool { return c.Action == module.Reboot })
	if reboots && !module.AsksOnlyForWork(ctx) {
		var before []module.Change
		if before, record, err = planSuspension(ctx, t, record, reboot.Predicted); err != nil {
			return nil, err
		}
		changes = append(before, changes...)
	}
	if record != nil && record.RebootOnly {
		changes = append(changes, planEndOfSuspension(*record, reboot.Predicted))
	}
	return changes, nil
}

// planSuspension turns onboot off, and returns the node's drain record as it will be then. A record is nil if there is none.
func planSuspension(
	ctx context.Context, t module.Target, record *ledger, predicted string,
) (changes []module.Change, _ *ledger, _ error) {
	node := t.Host().Name
	probed, err := members.Exec(ctx, t, node, stoppedOnbootProbe)
	if err != nil {
		return nil, nil, err
	}
	e, err := findAutostarts(ctx, t, probed)
	if err != nil {
		return nil, nil, err
	}
	if forecast.Of(t).May(forecast.Guests) {
		changes = append(changes, module.Change{
			ID: node + "/onboot", Host: node, Action: module.Update, Apply: rejectForecast,
			Summary: "keep the stopped guests of " + node + " from starting at its boot", Predicted: "an earlier task changes guests",
		})
	}
	if len(e.keepStopped) == 0 {
		return changes, record, nil
	}
	next := ledger{Run: t.Run(), Node: node, Since: e.w.Now.Unix(), RebootOnly: true}
	if record != nil {
		next = *record
	}
	suspensions := lists.Map(e.keepStopped, func(g guest.Guest) module.Change { return e.suspendOnbootOf(&next, g, mustStayStopped) })
	write := e.note(next)
	write.Summary = "record the stopped guests of " + node
	write.Apply = func(ctx context.Context, t module.Target) error { return writeLedger(ctx, t, next) }
	if record != nil { // Whoever has written the record has the undo that deletes it.
		write.Undo = nil
	}
	for _, c := range append([]module.Change{write}, suspensions...) {
		c.Prepares, c.Predicted = true, predicted
		changes = append(changes, c)
	}
	return changes, &next, nil
}

// planEndOfSuspension reverts planSuspension. In a record that a drain has written, that is left to the node's release.
func planEndOfSuspension(record ledger, predicted string) module.Change {
	node := record.Node
	guests := lists.Map(record.OnbootOff, func(sid string) guest.Guest { return guest.Named(ha.Guest{SID: sid}) })
	undoes := lists.Map(record.OnbootOff, func(sid string) string { return onbootID(node, sid) })
	return module.Change{
		ID: node + "/onboot/restore", Host: node, Action: module.Update, Predicted: predicted,
		Summary: "turn on onboot of " + guestList(guests) + " again", Undoes: append(undoes, nodestate.DrainID(node)),
		Apply: func(ctx context.Context, t module.Target) error {
			awaitClusterFilesystem(ctx, t)
			for _, g := range guests {
				if err := runOn(ctx, t, node, "turn on onboot of "+g.String(), restoreOnbootCommand(g)); err != nil {
					return err
				}
			}
			return dropLedger(ctx, t, node)
		},
	}
}
