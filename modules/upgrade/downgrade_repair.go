package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/pve/pkgarchive"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// Installing the old packages does not undo everything that a bad update has done. This file deals with the rest during
// a rollback: daemons that are down, leftover kernel pins and crashed guests. It also records in the journal when an
// installation or a rollback begins. internal/plan/rollbacks derives the advice after a failure from these records.

// recordInstalling records that a node's installation begins, and whether the run's messages may recommend a rollback.
func recordInstalling(ctx context.Context, t module.Target, host string) {
	r, err := members.Try(ctx, t, host, transport.Command{Script: pkgarchive.HasArchives, Timeout: askTimeout})
	hasArchives := err == nil && r.Exit == 0
	inCluster := t.Cluster() != nil // the runbook rollback needs a declared cluster
	t.Record(host, rollbacks.Installing{WayBack: hasArchives && inCluster})
}

// recordRestoring records the runs whose upgrades are being rolled back on the node.
func (plan rollback) recordRestoring(t module.Target) {
	r := rollbacks.Restoring{Partial: plan.request.KernelOnly || len(plan.request.Packages) > 0}
	for _, record := range plan.records {
		for _, start := range record.Starts {
			r.Upgrades = lists.AppendNew(r.Upgrades, start.Run)
		}
	}
	t.Record(t.Host().Name, r)
}

// startDaemonsScript starts the daemons of Proxmox VE that are enabled and down, and those of Ceph that have failed.
// It leaves a booting node alone.
var startDaemonsScript = `case $(systemctl is-system-running) in initializing | starting) exit 0 ;; esac
[ "$(cut -d . -f 1 /proc/uptime)" -ge 60 ] || exit 0
ceph=$(` + health.FailedUnitsCommand + ` | grep -oE '^ceph-(mon|mgr|mds|osd)@[^ ]+')
for unit in ` + strings.Join(pve.Services, " ") + ` qmeventd spiceproxy pve-firewall $ceph; do
	systemctl is-active -q "$unit" && continue
	systemctl is-enabled -q "$unit" || continue
	[ "$unit" != corosync ] || [ -e /etc/corosync/corosync.conf ] || continue
	systemctl reset-failed "$unit"
	timeout -k 5 90 systemctl start "$unit" && echo "$unit"
done 2>/dev/null; true`

// startDaemons starts the daemons that are down after a rollback, because packages restart only running daemons. The
// module node_healthy reports any daemon that stays down.
func startDaemons(ctx context.Context, t module.Target, host string) {
	start := transport.Command{Script: startDaemonsScript, Mutates: true, Timeout: 10 * time.Minute}
	r, _ := members.Try(ctx, t, host, start)
	if started := strings.Fields(r.Out()); len(started) > 0 {
		t.Warn(host, "started the daemons that were down: "+strings.Join(started, ", "))
		if slices.Contains(started, "corosync") || slices.Contains(started, "pve-cluster") {
			_ = backAgain(ctx, t, true) // waits until /etc/pve is writable, which gives the node time to rejoin the cluster
		}
	}
}

// removeLeftoverFallback removes the kernel pins with which the upgrade has tried its new kernel for one boot
// (reboot_fallback.go).
func removeLeftoverFallback(ctx context.Context, t module.Target, host string) error {
	bootState, err := readStart(ctx, t, host)
	if err != nil || !bootState.hasFallbackPins() {
		return err
	}
	err = removeFallbackPins(ctx, t, host, bootState)
	if _, kernelFailed := errors.AsType[fellBackError](err); kernelFailed { // no reason to stop a rollback
		return nil
	}
	return err
}

// hasCrashedSince reports whether a guest has crashed on its node since the given Unix time.
func hasCrashedSince(ctx context.Context, t module.Target, g guest.Guest, since int64) bool {
	r := incident.Read(ctx, []string{g.Node}, t.Conn, pve.WantedCluster(t.Cluster(), t.Site()), incident.Baseline{})
	return r.Crashed(nameInIncidents(g), time.Unix(since, 0))
}

// warnOfCrashed warns about guests that had crashed and were down when a rollback began. The crashes may be the reason
// for the rollback.
func warnOfCrashed(ctx context.Context, t module.Target, guests []guest.Guest) {
	if !rollbacks.IsRollback(t) || rollbacks.OfOwnRun(t) { // a run that rolls back its own upgrade starts these guests
		return
	}
	var nodes []string
	for _, g := range guests {
		nodes = lists.AppendNew(nodes, g.Node)
	}
	r := incident.Read(ctx, nodes, t.Conn, pve.WantedCluster(t.Cluster(), t.Site()), incident.Baseline{})
	down := r.StillDown()
	for _, g := range guests {
		if slices.Contains(down, nameInIncidents(g)) {
			t.Warn(g.Node, fmt.Sprintf("%s has crashed and is not running. To start it: %s start %d", g, g.Kind.Tool(), g.ID))
		}
	}
}

// nameInIncidents returns a name such as "vm100".
func nameInIncidents(g guest.Guest) string { return strings.ReplaceAll(g.SID(), ":", "") }
