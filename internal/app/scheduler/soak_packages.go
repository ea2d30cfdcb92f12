package scheduler

import (
	"context"
	"fmt"
	"maps"
	"strings"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/soak"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// An upgraded cluster is watched for some time (its soak), and then other clusters install the same package versions.
// That proves nothing if somebody has changed the cluster's packages meanwhile, which this file detects.
//
// The upgrade has left two descriptions of the versions: a fingerprint in the schedule's last success, and a full list in
// the soak record. If the fingerprint still matches, nothing has changed. Otherwise the list decides, because some
// differences are harmless, such as a newly installed editor or a node that was offline during the upgrade.

// readSoakedPackages returns either the tested packages by node, or the reason why they no longer count as tested (stale).
func (w *worker) readSoakedPackages(
	ctx context.Context, lastSuccess schedule.Green, record soak.Record,
) (nodes map[string]packages.State, stale string, err error) {
	fingerprint := lastSuccess.Versions
	if fingerprint == "" {
		return nil, "the upgrade of cluster " + w.sch.Cluster + " has recorded no package versions", nil
	}
	nodes, err = w.readPackages(ctx, w.sch.Cluster)
	if err != nil || versionsOf(nodes).Fingerprint() == fingerprint {
		return nodes, "", err
	}

	changed := "the packages or running kernels of cluster " + w.sch.Cluster + " have changed since the cluster was upgraded"
	if listsAnotherUpgrade := record.Fingerprint != fingerprint; listsAnotherUpgrade {
		return nil, changed, nil
	}
	w.dropNodesThatMissedUpgrade(nodes, record.Installed)
	if len(nodes) == 0 {
		return nil, changed, nil
	}
	changes := changesSinceUpgrade(nodes, record.Installed)
	dropUntestedPackages(nodes, record.Installed)
	if len(changes) > 0 {
		return nil, changed + " (now " + strings.Join(changes, ", ") + ")", nil
	}
	return nodes, "", nil
}

// dropNodesThatMissedUpgrade deletes the nodes that the upgrade has not recorded, if the user allows them to be offline.
func (w *worker) dropNodesThatMissedUpgrade(nodes map[string]packages.State, afterUpgrade soak.Installed) {
	for name := range nodes {
		isRecorded := afterUpgrade.Kernels[name] != ""
		if !isRecorded && w.mayBeOffline(w.sch.Cluster, name) {
			delete(nodes, name)
		}
	}
}

// changesSinceUpgrade describes the first few kernels and packages that have another version now. It ignores added packages.
func changesSinceUpgrade(nodes map[string]packages.State, afterUpgrade soak.Installed) []string {
	var now soak.Installed
	for name, node := range nodes {
		now.Add(name, node.Boot.Running, node.Versions)
	}
	const maxListed = 3
	changes := afterUpgrade.Changes(now)
	if len(changes) > maxListed {
		return append(changes[:maxListed], fmt.Sprintf("and %d more", len(changes)-maxListed))
	}
	return changes
}

// dropUntestedPackages deletes the packages that were added after the upgrade.
func dropUntestedPackages(nodes map[string]packages.State, afterUpgrade soak.Installed) {
	for _, node := range nodes {
		maps.DeleteFunc(node.Versions, func(name, _ string) bool { return afterUpgrade.Packages[name] == nil })
	}
}
