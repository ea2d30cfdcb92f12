package packages

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/stretchr/testify/require"
)

func TestDemand(t *testing.T) {
	up := func(names ...string) (sim Simulation) {
		for _, name := range names {
			sim.Installs = append(sim.Installs, Change{Name: name, From: "1", To: "2"})
		}
		return sim
	}
	kernel := func(version string) Simulation {
		return Simulation{Installs: []Change{{Name: "proxmox-kernel-" + version + "-signed", To: "1"}}}
	}
	one := func(text string) []string { return []string{text} }
	const node, running = "corosync\npmxcfs /var/lib/dpkg/info/libsqlite3-0:amd64.list\n", "6.17.2-1-pve"
	renews := one("libraries")
	for name, tt := range map[string]struct {
		sim       Simulation
		more, pin string
		want      Demand
	}{
		"harmless":      {sim: up("lxcfs", "pve-docs", "pve-ha-manager", "pve-qemu-kvm", "systemd", "zfsutils-linux")},
		"kernel":        {sim: kernel("6.17.4-1-pve"), want: Demand{Reboot: one("kernel 6.17.4-1-pve")}},
		"older series":  {sim: kernel("6.14.11-5-pve")},
		"pinned":        {sim: kernel("6.17.4-1-pve"), pin: running},
		"microcode":     {sim: up("amd64-microcode"), want: Demand{Reboot: one("microcode")}},
		"mapped":        {sim: up("libsqlite3-0", "libxml2"), want: Demand{Reboot: one("libsqlite3-0")}},
		"ceph":          {sim: up("ceph-osd"), want: Demand{Ceph: true}},
		"switch":        {sim: up("openvswitch-switch"), want: Demand{Drain: one("Open vSwitch restarts")}},
		"pmxcfs":        {sim: up("pve-cluster"), want: Demand{Drain: one("pmxcfs restarts while HA is in use"), Fencing: one("pmxcfs restarts while HA is in use"), MayEnd: renews}},
		"pmxcfs, no HA": {sim: up("pve-cluster"), more: "no-ha", want: Demand{MayEnd: renews}},
		"ifupdown2":     {sim: up("ifupdown2")},
		"ifupdown2 is new": {
			sim:  Simulation{Installs: []Change{{Name: "ifupdown2", To: "1"}}},
			want: Demand{Drain: one("ifupdown2 reloads the network")},
		},
		"corosync": {
			sim:  up("corosync", "libknet1t64"),
			want: Demand{Drain: one("corosync restarts"), Fencing: one("corosync restarts"), MayReboot: one("libknet1t64"), MayEnd: renews},
		},
		"removals": {
			sim:  Simulation{Removes: []Change{{Name: "dnsmasq", From: "1"}, {Name: "libold1", From: "1"}}},
			want: Demand{Drain: one("dnsmasq is removed")},
		},
	} {
		s := State{Exposure: parseExposure(frame.Answer{Text: []byte(node + tt.more)})}
		s.Boot = Boot{Running: running, Kernels: one(running), Pin: tt.pin}
		require.Equal(t, tt.want, s.Demand(tt.sim), name)
	}
}

func TestOrigins(t *testing.T) {
	const debian = "/etc/apt/sources.list:deb http://deb.debian.org/debian trixie main\n"
	const vendor = "/etc/apt/sources.list:deb http://vendor.example/apt stable main\n"
	const policy = `tool:
  Installed: 1
  Candidate: 3
  Version table:
     3 500
        500 http://vendor.example/apt stable/main amd64 Packages
     2 500
        500 http://deb.debian.org/debian trixie/main amd64 Packages
 *** 1 100
        100 /var/lib/dpkg/status
curl:
  Version table:
 *** 2 500
        500 http://deb.debian.org/debian trixie/main amd64 Packages
`
	sim := Simulation{Installs: []Change{{Name: "tool", To: "2"}}}
	s := State{Files: pve.ParseSourceFiles([]byte(debian))}
	require.Len(t, s.PossiblyThirdParty(sim), 1, "no longer offered")
	s.Offer = sim
	require.Empty(t, s.PossiblyThirdParty(sim))
	s.Files = pve.ParseSourceFiles([]byte(debian + vendor))
	require.Len(t, s.PossiblyThirdParty(sim), 1)
	for c, foreign := range map[Change]int{
		{Name: "tool", To: "3"}: 1, {Name: "tool", To: "2"}: 0, {Name: "tool", To: "1"}: 1,
		{Name: "curl", To: "1"}: 0, {Name: "unlisted", To: "1"}: 1,
	} {
		require.Len(t, s.Foreign([]Change{c}, policy), foreign, c)
	}
}

func TestCorosyncDisturbsNoNodeWithoutACluster(t *testing.T) {
	for seen, want := range map[string]int{"pmxcfs\nno-ha": 0, "pmxcfs": 1, "pmxcfs\ncorosync\nno-ha": 1, "no-ha": 1} {
		s := State{Exposure: parseExposure(frame.Answer{Text: []byte(seen)})}
		s.Upgrade.Installs = []Change{{Name: "corosync", From: "1", To: "2"}}
		require.Len(t, s.Demand(s.Upgrade).Drain, want, seen)
		require.Len(t, s.Effects(), want, seen)
	}
}
