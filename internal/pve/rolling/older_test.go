package rolling

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/stretchr/testify/require"
)

func TestNodesGoBackToAnOlderQEMU(t *testing.T) {
	const old, recent = "pc-q35-9.2+pve0", "pc-q35-10.0+pve0"
	for name, tt := range map[string]struct {
		machine, pinned string
		policy          Policy
		ha, alone       bool
		want            Fate
	}{
		"an old type moves":          {machine: old, want: Moves},
		"also under HA":              {machine: old, ha: true, want: Moves},
		"a new type needs a policy":  {machine: recent, want: Blocked},
		"it restarts where it is":    {machine: recent, policy: Shutdown, want: StopsIt},
		"other nodes stay new":       {machine: recent, alone: true, want: Moves},
		"HA would send it back":      {machine: recent, alone: true, ha: true, policy: Shutdown, want: StopsIt},
		"a pinned type cannot start": {machine: recent, pinned: "pc-q35-10.0,viommu=intel", policy: Shutdown, want: Blocked},
	} {
		w := newWorld("pve1", "pve2", "pve3").guest(100, "pve1", gib, func(g *guest.Guest) { g.Machine = tt.pinned })
		w.s.Site.Machines, w.s.Policies.Default = map[int]string{100: tt.machine}, tt.policy
		w.node("pve1").Canary = true
		for i := range w.s.Nodes {
			w.s.Nodes[i].Work = Work{Packages: 1, QEMU: "9.2.0-5", Manager: "9.0.11"}
		}
		if tt.ha {
			w.managed(100)
		}
		if tt.alone {
			w.s.Nodes = w.s.Nodes[:1]
		}
		p := w.prove()
		require.Equal(t, tt.want, plan(t, p, "pve1", 100).Fate, name)
		require.Equal(t, tt.want == Blocked, len(p.Blocks) > 0, name)
	}
}

func TestAnOlderNodeIsTheLastChoice(t *testing.T) {
	w := newWorld("pve1", "pve2", "pve3").guest(100, "pve1", gib).guest(101, "pve3", 8*gib)
	w.s.Site.Machines, w.s.Site.Nodes["pve2"].QEMU = map[int]string{100: "pc-q35-10.0+pve0"}, "10.0.2-1"
	require.Equal(t, "pve3", Targets(w.s, "pve1", nil)[0].To)
}

func TestAnHAGuestThatCannotReturnBlocksNoRollback(t *testing.T) {
	for _, rollback := range []bool{false, true} {
		w := newWorld("pve1", "pve2", "pve3").guest(100, "pve2", gib).managed(100)
		w.s.Site.Machines = map[int]string{100: "pc-q35-10.0+pve0"}
		w.s.Site.Guests[0].Managed.Service.MaintenanceNode = "pve1"
		w.s.Displaced = map[int]string{100: "pve1"}
		w.s.Nodes = []Node{{Name: "pve1", Work: Work{Packages: 1, QEMU: "9.2.0-5", Manager: "9.0.11"}}}
		w.s.Rollback = rollback
		require.Equal(t, rollback, len(w.prove().Blocks) == 0)
	}
}
