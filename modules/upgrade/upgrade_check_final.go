package upgrade

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/sourcegraph/conc/iter"
)

// compareInstalled is the module upgrade_check with final = true, which runs after all nodes are upgraded. It records
// the packages whose versions differ between the nodes, and warns unless they are held or allowed to differ. It never
// fails the run, because the work is already done.
func (a upgradeCheckArgs) compareInstalled(ctx context.Context, t module.Target) {
	if !module.Performing(t) {
		return
	}
	nodes := iter.Mapper[inventory.Host, packages.Node]{MaxGoroutines: 64}.Map(t.Hosts(), func(h *inventory.Host) packages.Node {
		s, err := readInstalledVersions(ctx, t, h.Name)
		if err != nil {
			t.Warn(h.Name, "cannot compare the node's package versions: "+err.Error())
		}
		return packages.Node{Name: h.Name, State: s}
	})
	differ := packages.Differences(nodes, nil)
	// Skip a package if a node still has a version that a rollback has blocked. Another upgrade would not remove that
	// difference, and pxrun status shows it.
	maps.DeleteFunc(differ, func(name, _ string) bool {
		return slices.ContainsFunc(nodes, func(n packages.Node) bool { return n.Boot.Rejected.Has(name, n.Versions[name]) })
	})
	t.Record("", module.VersionCheck{Final: true, Differ: differ})
	exempt := slices.Concat(a.Different, a.Hold)
	for _, n := range nodes {
		exempt = append(exempt, n.Held...)
	}
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(differ)), func(name string) bool { return slices.Contains(exempt, name) })
	if len(names) > 0 {
		t.Warn("", fmt.Sprintf("the nodes have different versions of %s, such as %s (%s): upgrade again, or list the packages in allow_different",
			packages.Count(len(names)), names[0], differ[names[0]]))
	}
}

// readInstalledVersions reads a host's versions, holds and blocked versions, without asking apt for updates.
func readInstalledVersions(ctx context.Context, t module.Target, host string) (packages.State, error) {
	r, err := members.Try(ctx, t, host, packages.VersionsProbe())
	if err != nil {
		return packages.State{}, err
	}
	s, err := packages.ReadVersions(r)
	return s, gates.RefuseUnread(host, err)
}
