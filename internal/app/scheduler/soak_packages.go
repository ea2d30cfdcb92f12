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

// readSoakedPackages returns the cluster's packages by node. If they differ from those that the upgrade installed, it
// returns the reason in stale instead. lastSuccess has a hash of the versions after the upgrade, and record lists
// them.
func (w *worker) readSoakedPackages(
	ctx context.Context, lastSuccess schedule.Green, record soak.Record,
) (states map[string]packages.State, stale string, err error) {
	if lastSuccess.Versions == "" {
		return nil, "the upgrade of cluster " + w.sch.Cluster + " has recorded no package versions", nil
	}
	states, err = w.readPackages(ctx, w.sch.Cluster)
	if err != nil || versionsOf(states).Fingerprint() == lastSuccess.Versions {
		return states, "", err
	}

	// The hash differs. Compare in detail, because added packages and nodes that were offline do no harm.
	stale = "the packages or running kernels of cluster " + w.sch.Cluster + " have changed since the cluster was upgraded"
	if record.Fingerprint != lastSuccess.Versions { // the record describes another upgrade
		return nil, stale, nil
	}
	maps.DeleteFunc(states, func(node string, _ packages.State) bool { // such a node catches up later
		missedUpgrade := record.Installed.Kernels[node] == ""
		return missedUpgrade && w.mayBeOffline(w.sch.Cluster, node)
	})
	if len(states) == 0 {
		return nil, stale, nil
	}
	var current soak.Installed
	for node, s := range states {
		current.Add(node, s.Boot.Running, s.Versions)
		// Packages that were added after the upgrade are removed from the result, so that they do not count as tested.
		maps.DeleteFunc(s.Versions, func(name, _ string) bool { return record.Installed.Packages[name] == nil })
	}
	const maxListed = 3
	changes := record.Installed.Changes(current)
	if len(changes) == 0 {
		return states, "", nil
	}
	if len(changes) > maxListed {
		changes = append(changes[:maxListed], fmt.Sprintf("and %d more", len(changes)-maxListed))
	}
	return nil, stale + " (now " + strings.Join(changes, ", ") + ")", nil
}
