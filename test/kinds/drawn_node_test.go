package kinds_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/disk"
	"github.com/pxrun/pxrun/lab/hardware"
	"github.com/stretchr/testify/require"
)

// unlike are the ways in which a node that is bought later differs from the others.
var unlike = []func(*lab.HostSpec){
	func(h *lab.HostSpec) { h.MemoryMiB *= 8 }, // it attracts the guests
	func(h *lab.HostSpec) { h.CPUs = 2 },
	func(h *lab.HostSpec) { h.CPULevel = 2 },
	func(h *lab.HostSpec) { h.PVE = "9.2" },
	func(h *lab.HostSpec) { h.ESP = true },
	func(h *lab.HostSpec) { h.Files = nil }, // it lacks the containers' template
	func(h *lab.HostSpec) { h.Disks = []disk.Spec{{ID: "nvme-NEW"}} },
	func(h *lab.HostSpec) { h.NICs = append(slices.Clone(h.NICs), hardware.NIC{Name: "enp9s0"}) },
}

// node draws a further machine, with a name and an address of addNode.
func (d *drawer) node(h lab.HostSpec) lab.HostSpec {
	h.Name = d.pick([]string{"a0", "zeta"})
	h.Address = "192.0.2.9"
	h.Disks = nil
	for _, i := range d.Perm(len(unlike))[:3] {
		unlike[i](&h)
	}
	return h
}

// getsNode installs a machine, and writes it into the inventory.
func (s *drawnSite) getsNode(h lab.HostSpec) {
	require.NoError(s.t, s.lab.AddHost(s.t.Context(), lab.NewHost{Spec: h}))
	s.trust(s.lab.Spec().Hosts...)
	const shared = "/srv/shared-disks"
	s.shellOn(h.Name, "mkdir -p /run/followed "+shared)
	require.NoError(s.t, s.lab.Machine(h.Name).FS.Mount(shared, s.lab.Machine("pve1").FS.Mounted(shared)))
	s.addNode("", h.Name == "a0")
	s.nodes = []string{h.Name}
}

// ownFiles are the files that tasks write on the new node.
func (s *drawnSite) ownFiles() map[string]string {
	all := s.files("/etc", "/srv", "/home", "/proc/sys/vm", "/proc/sys/net")
	maps.DeleteFunc(all, func(key, _ string) bool {
		ofCluster := func(folder string) bool { return strings.Contains(key, folder) }
		return slices.ContainsFunc([]string{"/etc/pve/", "/etc/ssh/ssh_", "/etc/corosync/", "/shared-disks/"}, ofCluster)
	})
	return all
}

// A drawn site is applied, and gets a node. Its twin has that node from the start.
func TestScenarioDrawnSitesGrow(t *testing.T) {
	all, draws := readHints(t), *drawCount
	if testing.Short() {
		draws = 2
	}
	for n := range draws {
		seed := *firstSeed + uint64(n)
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			b := backendOf(seed)
			withTwins(t, b, func(w twins) { growDrawn(t, w.whole, w.cut, newDrawer(all, seed, b)) })
		})
	}
}

func growDrawn(t *testing.T, grown, built *drawnSite, d *drawer) {
	h := d.node(grown.lab.Spec().Hosts[1])
	var tasks string
	for tries := 0; ; tries++ {
		require.Less(t, tries, 10, "every drawn site is refused")
		tasks = "task \"node_join\" \"members\" {}\n" + round{tasks: d.edited(nil, 6)}.site()
		grown.begin(round{})
		grown.declare(tasks)
		code, plan := grown.pxrun(0, grown.planning()...)
		if code == engine.ExitChanges && !hoped.MatchString(plan) && !procedure.MatchString(plan) {
			break
		}
	}
	t.Log(h.Name, "\n", tasks)
	grown.build("site")
	built.begin(round{})
	built.declare(tasks)
	for _, s := range []*drawnSite{grown, built} {
		s.getsNode(h)
		s.build("site")
	}
	sameViews(t, grown.nodesView(), built.nodesView())
	require.Empty(t, differences(built.ownFiles(), grown.ownFiles()))
}
