package night_test

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/stretchr/testify/require"
)

const ejectCD = "%s set %d --ide2 none,media=cdrom"

// habits are the acts of people that change how a guest can leave its node. Each is also undone, or all guests would soon be held.
var habits = []func(*year){(*year).createGuest, (*year).switchSnapshot, (*year).switchCD, (*year).switchHA, (*year).startGuest}

// followHabits plays the acts of a day, and reports whether there were any. A busy year has all of them each week.
func (y *year) followHabits() (acted bool) {
	if !y.auto {
		return false
	}
	for _, act := range habits {
		if y.busy || y.chance(6) {
			act(y)
			acted = true
		}
	}
	if acted {
		clear(y.refusedLastNight)
	}
	return acted
}

func (y *year) residents(keep func(*resident) bool) []*resident {
	return lists.Filter(lists.Map(slices.Sorted(maps.Keys(y.guests)), func(id int) *resident { return y.guests[id] }), keep)
}

// pickGuest returns nil if no guest fits.
func (y *year) pickGuest(fits func(*resident) bool) *resident {
	if all := y.residents(fits); len(all) > 0 {
		return pickOne(y, all...)
	}
	return nil
}

func (r *resident) isOrdinary() bool { return !r.permanent }

// onGuest runs a script on the guest's node. In the script, %[1]s is qm or pct, and %[2]d is the ID.
func (y *year) onGuest(r *resident, event, script string) {
	y.count(event, r.ID)
	y.shell(y.nodeOf(r.ID), fmt.Sprintf(script, r.tool(), r.ID))
}

// createGuest replaces a guest if the cluster is full.
func (y *year) createGuest() {
	if len(y.residents((*resident).isOrdinary)) >= 3*len(y.workers) {
		y.removeGuest(y.pickGuest((*resident).isOrdinary))
	}
	r := y.drawGuest()
	y.count(fmt.Sprintf("people: created with %s on %s", r.tool(), r.Disks[0].Storage), r.ID)
	require.NoError(y.t, y.lab.AddGuest(y.t.Context(), pickOne(y, y.workers...), r.Spec))
}

func (y *year) startGuest() {
	if r := y.pickGuest(func(r *resident) bool { return !r.Running }); r != nil {
		y.count("people: guests started", r.ID)
		y.switchGuest(r)
	}
}

func (y *year) switchSnapshot() {
	r := y.pickGuest(func(r *resident) bool { return !r.onSharedStorage() || r.Disks[0].Format == "qcow2" })
	switch {
	case r == nil:
	case len(y.configOf(r).Snapshots) > 0:
		y.onGuest(r, "people: snapshots deleted", "%s delsnapshot %d before_update")
	default:
		y.onGuest(r, "people: snapshots taken on "+r.Disks[0].Storage, "%s snapshot %d before_update")
	}
}

func (y *year) switchCD() {
	r := y.pickGuest(func(r *resident) bool { return r.Type != "lxc" })
	switch {
	case r == nil:
	case hasLocalCD(y.configOf(r).Values):
		y.onGuest(r, "people: CDs ejected", ejectCD)
	default:
		y.onGuest(r, "people: CDs forgotten", "%s set %d --ide2 "+setupCD)
	}
}

func (y *year) switchHA() {
	r := y.pickGuest(func(r *resident) bool { return r.Running })
	switch {
	case r == nil:
	case y.isUnderHA(r):
		y.removeFromHA(r)
	default:
		y.count("people: guests put under HA", r.ID)
		y.shell(y.nodeOf(r.ID), "ha-manager add "+r.serviceID())
		y.awaitHA()
	}
}

func (y *year) removeFromHA(r *resident) {
	y.count("people: guests removed from HA", r.ID)
	y.shell(y.nodeOf(r.ID), "ha-manager remove "+r.serviceID())
	y.awaitHA()
}

// awaitHA lets the HA manager carry out a request.
func (y *year) awaitHA() { <-time.After(time.Minute) }
