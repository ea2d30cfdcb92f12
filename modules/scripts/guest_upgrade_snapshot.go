package scripts

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/patch"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// This file has the snapshot that a guest keeps from its installation until its verification.

func (u *guestUpgrade) snapshotName() string { return patch.SnapshotPrefix + u.t.Run() }

func patchSnapshots(names []string) []string {
	return lists.Filter(names, func(name string) bool { return strings.HasPrefix(name, patch.SnapshotPrefix) })
}

// readSnapshotSupport sets noSnapshot.
func (u *guestUpgrade) readSnapshotSupport(ctx context.Context) error {
	possible, err := u.ops.CanSnapshot(ctx)
	if u.noSnapshot = nil; err == nil && !possible {
		u.noSnapshot = &patch.Obstacle{Reason: noSnapshot, Detail: "it cannot have snapshots, because of " + explainNoSnapshots(u.Guest)}
	}
	return err
}

// requireSnapshots fails for an installation without a snapshot, unless the site accepts that.
func (u *guestUpgrade) requireSnapshots(ctx context.Context) error {
	if !u.state.NeedsInstallation() {
		return nil
	}
	if err := u.persist(ctx, "can be read", u.readSnapshotSupport); err != nil || u.noSnapshot == nil || u.accepts(u.noSnapshot) {
		return err
	}
	return u.noSnapshot
}

func disksOf(g guest.Guest) []guest.Volume {
	return lists.Filter(g.Volumes, func(v guest.Volume) bool { return !v.CDROM && !v.Unused && !v.Detached })
}

// nodePaths are the bind mounts and devices of the node that a guest uses, as "mp0 (/srv/media)". No storage can take their snapshots.
func nodePaths(g guest.Guest) []string {
	outside := lists.Filter(disksOf(g), func(v guest.Volume) bool { return v.Storage == "" })
	return lists.Map(outside, func(v guest.Volume) string { return v.Key + " (" + v.File + ")" })
}

func explainNoSnapshots(g guest.Guest) string {
	if paths := nodePaths(g); paths != nil {
		return "the bind mount or device " + strings.Join(paths, " and ")
	}
	return "its volumes on " + strings.Join(lists.SortedSet(lists.Map(disksOf(g), func(v guest.Volume) string { return v.Storage })), " or ")
}

func adviseSnapshots(g guest.Guest) string {
	if paths := nodePaths(g); paths != nil {
		return "replace " + strings.Join(paths, " and ") + " with a volume, or do not select the guest"
	}
	return "move its volumes to a storage with snapshots, or do not select the guest"
}

// snapshotWarnings says how a snapshot can disturb a running guest (pve-docs 9.1: pvesm.adoc, and "FUSE Mounts" in pct.adoc).
func snapshotWarnings(g guest.Guest, options map[string]string) (warnings []string) {
	qcow2 := lists.Filter(disksOf(g), func(v guest.Volume) bool { return v.Format == "qcow2" })
	if keys := lists.Map(qcow2, func(v guest.Volume) string { return v.Key }); keys != nil {
		warnings = append(warnings, fmt.Sprintf("%s can pause for minutes while its snapshot is taken and deleted, because of qcow2 (%s)", g, strings.Join(keys, ", ")))
	}
	if config.Bool(config.ParseProperties(options["features"], "")["fuse"]) {
		warnings = append(warnings, fmt.Sprintf("%s can hang when it is frozen for its snapshot, if it has a FUSE mount (fuse=1)", g))
	}
	return warnings
}

// takeSnapshot returns an obstacle if it fails, and then leaves no snapshot.
func (u *guestUpgrade) takeSnapshot(ctx context.Context) error {
	if u.noSnapshot != nil || !u.state.NeedsInstallation() {
		return nil //nolint:nilerr // the site has accepted that the guest has no snapshot
	}
	take := func() error {
		u.attempt.snapshotAt = u.t.WallTime().Unix()
		_, err := u.ops.Snapshot(ctx, u.snapshotName(), "pxrun deletes this snapshot when it has verified the upgrade.", false)
		return err
	}
	for isRetry := false; ; isRetry = true { // A sync or a backup may have begun just before the first try.
		err := take()
		if err == nil {
			u.attempt.ownSnapshot = u.mayRollBack()
			return nil
		}
		if left := u.deleteSnapshots(ctx); left != nil || isRetry {
			return errors.Join(&patch.Obstacle{Reason: snapshotFailed, Detail: "its snapshot has failed: " + err.Error()}, left)
		}
	}
}

// deleteSnapshots deletes the snapshots of all runs.
func (u *guestUpgrade) deleteSnapshots(ctx context.Context) error {
	var d guest.Detail
	var wasIdle bool
	try := func() (err error) {
		err = u.awaitIdle(ctx)
		if wasIdle = err == nil; wasIdle {
			d, err = u.ops.locate(ctx)
		}
		for _, name := range patchSnapshots(d.Snapshots) {
			if err == nil {
				_, err = u.ops.DeleteSnapshot(ctx, name)
			}
		}
		return err
	}
	switch err := try(); {
	case err == nil:
		u.Snapshots = nil
		return nil
	case !wasIdle: // The wait has had its time.
		return err
	}
	// A sync or a backup may have begun just before. And a rollback may have removed the last snapshot of a replication job, which then
	// needs this one until its next sync (pve-guest-common 6.0.2, AbstractConfig.pm, snapshot_delete).
	for _, job := range lists.Filter(d.Jobs, func(job guest.Job) bool { return !job.Disabled }) {
		if err := moves.RunSync(ctx, u.t, d.Guest, job, moves.FirstSyncLimit); err != nil {
			return err
		}
	}
	err := try()
	if err == nil {
		u.Snapshots = nil
	}
	return err
}
