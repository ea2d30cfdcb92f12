package upgrade

import (
	"context"
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// An HA guest that cannot migrate stays on its drained node, and HA must leave it alone meanwhile. The drain (type
// emptying) therefore "suspends" HA for that guest: it sets the guest's HA state to "ignored". The return to service
// (type filling) restores the earlier state, which the drain record keeps in f.l.Ignored. A sid is a guest's ID
// in HA, such as vm:100.

// haIgnored is the HA state of a suspended guest (ADR 23). In other states, HA would force a VM off after 60 s
// of its shutdown, and the node's HA agent (LRM) would not exit while the guest is active (pve-ha-manager 5.2.0:
// Resources/PVEVM.pm, shutdown; LRM.pm, work).
const haIgnored = "ignored"

// quorateScript fails on a node whose view of /etc/pve may be stale.
const quorateScript = `[ "$(timeout -k 1 10 stat -c %a /etc/pve/local)" = 755 ] || { echo "/etc/pve is not writable here: no quorum" >&2; exit 1; }
`

//go:embed ha_state.sh
var haStateFile string

// haStateScript defines ha_state, which prints the requested state of a resource (vm:100), or nothing if there is no such resource.
var haStateScript = frame.ReadFile + haStateFile

// haManagerScript defines ha_manager, which repeats ha-manager while the HA configuration is locked. Each attempt waits 10 s, and the lock of
// a killed process expires after 120 s (pve-cluster 9, Cluster.pm, cfs_lock; memdb.c, CFS_LOCK_TIMEOUT).
//
//go:embed drain_ha_manager.sh
var haManagerScript string

// haManagerLimit bounds one call of ha_manager.
const haManagerLimit = 4 * time.Minute

// restoreHAScript sets a resource ($1) back to a state ($2), unless it was changed or removed in the meantime.
var restoreHAScript = quorateScript + haStateScript + haManagerScript + `now=$(ha_state "$1") || exit 1
[ "$now" = ignored ] || exit 0
ha_manager set "$1" --state "$2"`

func restoreHACommand(sid, state string) transport.Command {
	return transport.Command{Script: restoreHAScript, Argv: []string{sid, state}, Mutates: true, Timeout: haManagerLimit}
}

func suspendHAChangeID(node, sid string) string { return node + "/ha/" + sid }

// planSuspendHA suspends HA for a guest. A later step of the drain waits until the HA manager no longer tracks the guest.
// The undo may run on any node with quorum (Anywhere), even after another undo has failed (Apart). Notifications omit it (Minor).
func (e emptying) planSuspendHA(g guest.Guest) module.Change {
	sid, state := g.SID(), g.Managed.State
	// While the node stays in maintenance mode, HA would try again and again to migrate the guest.
	restore := restoreHACommand(sid, state)
	restore.Script = e.wasOlder() + frame.ReadFile + remoteNodeFuncs + "node=" + shellescape.Quote(e.node) + keepMaintenanceScript + restore.Script
	return module.Change{
		ID: suspendHAChangeID(e.node, sid), Host: e.node, Action: module.Update, Before: state, After: haIgnored,
		Summary: fmt.Sprintf("suspend HA for %s, which stays on %s", g, e.node),
		Undo: &module.Undo{
			Host: e.node, Summary: "resume HA for " + g.String(), State: "HA ignores " + g.String(), Minor: true, Command: restore,
			Anywhere: true, Apart: true, ByHand: "ha-manager set " + sid + " --state " + state,
		},
		Apply: func(ctx context.Context, t module.Target) error {
			_, err := members.Run(ctx, t, e.node, "suspend HA for "+g.String(), transport.Command{
				Argv: []string{"ha-manager", "set", sid, "--state", haIgnored}, Timeout: time.Minute,
			})
			return err
		},
	}
}

// resumeHA returns the changes that let HA manage the suspended guests again. It skips a guest if a change in starts
// already does so.
func (f filling) resumeHA(starts []module.Change) (out []module.Change) {
	for _, g := range f.w.Guests {
		id := suspendHAChangeID(f.node, g.SID())
		resumesHA := func(c module.Change) bool { return slices.Contains(c.Undoes, id) }
		if !f.l.Suspended(g) || slices.ContainsFunc(starts, resumesHA) {
			continue
		}
		out = append(out, module.Change{
			ID: f.node + "/resume-ha/" + g.SID(), Host: f.node, Action: module.Update, Before: haIgnored, After: f.l.Ignored[g.SID()],
			Summary: "resume HA for " + g.String(), Undoes: []string{id},
			Apply: func(ctx context.Context, t module.Target) error { return f.restoreHA(ctx, t, g) },
		})
	}
	return out
}

func (f filling) restoreHA(ctx context.Context, t module.Target, g guest.Guest) error {
	if !f.l.Suspended(g) {
		return nil
	}
	return runOn(ctx, t, f.node, "resume HA for "+g.String(), restoreHACommand(g.SID(), f.l.Ignored[g.SID()]))
}

// awaitHA waits until the HA manager has picked up the guests that were suspended.
func (f filling) awaitHA(ctx context.Context, t module.Target) error {
	if len(f.l.Ignored) == 0 {
		return nil
	}
	haReader := &evacuation{node: f.node, actor: f.w.actor}
	return t.WaitFor(ctx, module.Condition{Name: "HA manages the guests of " + f.node + " again", Timeout: takeUpWithin, Every: time.Second, Check: func(ctx context.Context) error {
		status, err := haReader.read(ctx, t)
		if err != nil {
			return err
		}
		for _, sid := range slices.Sorted(maps.Keys(f.l.Ignored)) {
			resource, configured := status.Resource(sid)
			_, knownToManager := status.Service(sid)
			if !configured { // somebody has removed the guest from HA
				continue
			}
			if !knownToManager || resource.State == haIgnored {
				return fmt.Errorf("the HA manager does not manage %s yet (check: ha-manager status)", sid)
			}
		}
		return nil
	}})
}

func (w *world) isInHAMaintenance(node string) bool {
	return w.HA != nil && w.HA.Manager != nil && slices.Contains(w.HA.Manager.Maintenance, node)
}
