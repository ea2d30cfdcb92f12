package rolling_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

// A container's power-off and its dead init leave the same traces. These draws have both, so that pxrun must tell them apart.

// dyingInit ends each container some time after its start.
var dyingInit = symptom{kind: "guest-poweroff", phase: "guest:arrived:ct"}

// endsLikePowerOff reports whether the rule takes a container's dead init for its own power-off. It suspects only an established
// container that pxrun has started: one that its owner has just created or restarted may well be meant to end.
func (o *oracle) endsLikePowerOff(id int) bool {
	o.mu.Lock()
	byOwner := id >= firstNew || slices.ContainsFunc(o.deeds, func(d deed) bool {
		return d.ID == id && d.output == "" && (d.interrupts() || d.has("start") || d.has("migrate"))
	})
	o.stopped[id] = o.stopped[id] || byOwner
	o.mu.Unlock()
	if byOwner {
		o.n.log("the init of guest %d dies after its owner's start", id)
		o.n.w.watch.noteOwner(fmt.Sprint("pct stop ", id))
	}
	return byOwner
}

// firstJob is the ID of the first short-lived guest, such as one of a CI system.
const firstJob = firstNew + 900

// drawOwners adds guests that their owners switch off, short-lived guests, and backups that shut their guests down.
func (n *night) drawOwners(r *rand.Rand) {
	for range r.IntN(3) {
		n.sometimes(r, oneOf(r, "guest-poweroff", "guest-poweroff", "TOOL shutdown ID", "vzdump ID --mode stop"))
	}
	for i := range r.IntN(3) {
		spec := guest.Spec{ID: firstJob + i, Type: oneOf(r, "qemu", "lxc"), Disks: []guest.Disk{{Storage: "san", SizeGiB: 1}}}
		node, life := anyNode(r, n.shape), time.Duration(30+r.IntN(300))*time.Second
		n.later(sometime(r, n.shape), func() { n.runJob(node, spec, life) })
	}
}

// runJob starts a guest that switches itself off after a while, and must then stay off.
func (n *night) runJob(node string, spec guest.Spec, life time.Duration) {
	if view, _ := n.w.lab.Node(node); !view.Quorate || !n.w.lab.Machine(node).Accepting() || n.w.has(node, "/var/lib/pxrun/rolling.json")() {
		return // a CI system avoids a node that is out of service
	}
	require.NoError(n.t, n.w.lab.AddGuest(n.t.Context(), node, spec))
	start := deed{placed: placed{node: node, Spec: spec}, text: "TOOL start ID"}
	_, started := n.command(node, fmt.Sprint(map[string]string{"qemu": "qm", "lxc": "pct"}[spec.Type], " start ", spec.ID))
	n.oracle.afterDeed(start)
	if !started || n.w.lab.Clock().Sleep(n.ctx, life) != nil {
		return
	}
	for _, at := range n.w.lab.Guests().Where(spec.ID) {
		off := deed{placed: placed{node: at, Spec: spec}, text: "guest-poweroff"}
		n.happen(lab.Fault{Kind: off.text, Target: at, Value: strconv.Itoa(spec.ID)})
		n.oracle.afterDeed(off)
	}
}

// noteSwitchOff remembers a deed that has switched a running guest off for good. HA starts its guests again after a power-off.
func (o *oracle) noteSwitchOff(d deed, wasLocked bool) {
	isFinal := d.text == "guest-poweroff" || d.text == "TOOL shutdown ID" || d.text == "TOOL stop ID"
	o.n.w.pass(time.Second)
	state := o.n.guest(d.ID)
	o.mu.Lock()
	defer o.mu.Unlock()
	if !isFinal {
		delete(o.off, d.ID)
	} else if !d.ha && !d.wasDown && d.output == "" && !wasLocked && len(state.Runs) == 0 && !o.isStoppedByPxrun(d) {
		o.off[d.ID] = switchedOff{deed: d, boots: state.Boots}
		o.n.w.watch.switchedOff(d.ID)
	}
}

// isStoppedByPxrun reports whether pxrun has begun to shut the guest down before its owner did.
func (o *oracle) isStoppedByPxrun(d deed) bool {
	return o.n.w.has(d.node, fmt.Sprint("/var/lib/pxrun/stopped-", map[bool]string{true: "ct:", false: "vm:"}[d.Type == "lxc"], d.ID))()
}

type switchedOff struct {
	deed
	boots int
}

// requireOff wants no guest to have started that its owner had switched off. The rule has one such start: that of an
// established container which has ended from inside soon after pxrun restarted it on an upgraded node.
func (o *oracle) requireOff() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for id, off := range o.off {
		mayBeDeadInit := off.Type == "lxc" && off.text == "guest-poweroff" && id < firstNew && off.boots > o.n.oldBoots[id] && o.begun[off.node]
		startsWithNode := off.OnBoot && len(lists.Filter(o.n.w.lab.Faults(), func(f lab.Fault) bool { return f.Package != "" && f.Hits > 0 })) > 0
		if o.n.guest(id).Boots > off.boots && !mayBeDeadInit && !startsWithNode {
			o.n.fail("guest %d has started, although its owner had switched it off with %q", id, off.text)
		}
	}
}
