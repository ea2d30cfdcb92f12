package upgrade

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/inventory"
	"github.com/sourcegraph/conc/iter"
)

// compareInstalled reports the packages that the nodes have in different versions. It never fails the run: the work is done.
func (a upgradeCheckArgs) compareInstalled(ctx context.Context, t module.Target) {
	if !module.Performing(t) {
		return
	}
	nodes := iter.Mapper[inventory.Host, packages.Node]{MaxGoroutines: 64}.Map(t.Hosts(), func(h *inventory.Host) packages.Node {
		s, err := readPackagesOf(ctx, t, h.Name)
		if err != nil {
			t.Warn(h.Name, "cannot compare the node's package versions: "+err.Error())
		}
		return packages.Node{Name: h.Name, State: packages.State{Versions: s.Versions, Held: s.Held, Boot: s.Boot}}
	})
	differ := packages.Differences(nodes, nil)
	maps.DeleteFunc(differ, func(name, _ string) bool { // no upgrade evens that out, and status shows it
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
