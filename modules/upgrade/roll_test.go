package upgrade

import (
	"net/netip"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/stretchr/testify/require"
)

// A node whose lists could not be read gets what the others get: else nothing could go back to them.
func TestVersionsThatAreNotKnownAreThoseOfTheOthers(t *testing.T) {
	nodes := []rolling.Node{
		{Name: "pve1", Work: rolling.Work{Packages: 3, QEMU: "10.1.2-6", Manager: "9.2.2"}},
		{Name: "pve2", Work: rolling.Work{Packages: 1, Unsure: true}},
		{Name: "pve3", Work: rolling.Work{Reboot: rolling.Yes}},
		{Name: "pve4", Idle: "nothing to do"},
		{Name: "pve5", Work: rolling.Work{Packages: 2, QEMU: "10.1.2-5", Manager: "9.2.1"}},
	}
	alike(nodes)
	require.Equal(t, "10.1.2-6", nodes[1].Work.QEMU)
	require.Equal(t, "9.2.2", nodes[1].Work.Manager)
	require.Empty(t, nodes[2].Work.QEMU, "nothing is installed there")
	require.Empty(t, nodes[3].Work.QEMU)
	require.Equal(t, "10.1.2-5", nodes[4].Work.QEMU)
}

func TestTimesAreReckonedFromTheLinksThatGuestsGoOver(t *testing.T) {
	links := func(own, migration int64) *guest.Node {
		return &guest.Node{Speeds: map[netip.Addr]int64{netip.MustParseAddr("192.0.2.11"): own, netip.MustParseAddr("10.0.5.11"): migration}}
	}
	w := &world{Site: &guest.Site{
		Members: &pve.Members{Nodes: []pve.Member{{Name: "pve1", IP: "192.0.2.11"}, {Name: "pve2", IP: "192.0.2.11"}, {Name: "pve3", IP: "192.0.2.11"}}},
		Nodes:   map[string]*guest.Node{"pve1": links(1000, 25000), "pve2": links(10000, 10000)},
	}}
	require.Equal(t, rolling.Speeds{Network: guest.GigabitSpeed, Each: oneStream}, w.speeds(drainArgs{}), "the slowest of the nodes' own")
	w.MigrationNetwork = "10.0.5.0/24"
	require.Equal(t, rolling.Speeds{Network: 10 * guest.GigabitSpeed, Each: oneStream, Workers: 2}, w.speeds(drainArgs{Parallel: 2}), "the network for migrations")
	w.MigrationType, w.MigrationLimit = "insecure", 2048
	require.EqualValues(t, 2<<20, w.speeds(drainArgs{}).Each)
	require.EqualValues(t, 1<<20, w.speeds(drainArgs{Bwlimit: 1024}).Each)
	w.MigrationLimit, w.Nodes = 0, nil
	require.Zero(t, w.speeds(drainArgs{}), "what is usual")
}

func TestVersionsThatAnUpgradeLeavesAreNotTakenForNewer(t *testing.T) {
	upgrade := func(id, code string, versions forecast.Packages) rolling.Work {
		return workOf(module.RollHost{Work: []module.Planned{
			traits.Planned("upgrade", forecast.Installs|forecast.Upgrades, module.Change{
				ID: "pve1/" + id, Host: "pve1", Predicted: code, Code: code, Intent: versions,
			}),
		}})
	}
	nodes := []rolling.Node{
		{Name: "pve1", Work: upgrade(Job, reasons.AfterDownload, forecast.Packages{"libc6": "2"})},
		{Name: "pve1", Work: upgrade("configure", "", forecast.Packages{"pve-qemu-kvm": "installed"})},
		{Name: "pve2", Work: workOf(module.RollHost{Unknown: "refused\n  saw: no kernel"})},
	}
	w := &world{Site: &guest.Site{Nodes: map[string]*guest.Node{"pve1": {QEMU: "10.0.2-1"}}}}
	w.keepVersions(nodes)
	alike(nodes)
	for _, n := range nodes {
		require.Equal(t, "10.0.2-1", n.Work.QEMU)
		require.NotContains(t, n.Work.String(), "\n")
	}
}

func TestOldListsDoNotOvertakeACurrentNode(t *testing.T) {
	for current, want := range map[string]string{"10.1": "10.1", "10.0": "10.0", "9.2": ""} {
		nodes := []rolling.Node{{Name: "pve1"}, {Name: "pve2", Work: rolling.Work{Packages: 1, Unsure: true}}}
		w := &world{Site: &guest.Site{Nodes: map[string]*guest.Node{"pve1": {QEMU: current}, "pve2": {QEMU: "10.0"}}}}
		w.expectCurrentVersions(nodes)
		require.Equal(t, want, nodes[1].Work.QEMU)
	}
}
