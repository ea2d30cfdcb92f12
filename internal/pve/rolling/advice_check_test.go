package rolling

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/stretchr/testify/require"
)

func TestOfferedPoliciesPassTogether(t *testing.T) {
	for name, c := range map[string]struct {
		tie    func(*guest.Guest)
		memory int64
		want   []Policy
	}{
		"both disks fit":     {local, 64 * gib, []Policy{MigrateWithDisks, MigrateWithDisks}},
		"one VM fits":        {local, 30 * gib, []Policy{MigrateWithDisks, Shutdown}},
		"no VM fits":         {local, 10 * gib, []Policy{Shutdown, Shutdown}},
		"one container fits": {container, 30 * gib, []Policy{RestartContainer, Shutdown}},
	} {
		w := newWorld("a", "b")
		w.s.QuorumLoss = true
		w.guest(100, "a", 20*gib, c.tie)
		w.guest(101, "a", 20*gib, c.tie)
		w.s.Site.Nodes["b"].Memory = c.memory
		p := Prove(w.s)
		offered := map[int]Policy{}
		for _, b := range p.Blocks {
			if b.Guest != "" {
				offered[b.id] = Policy(b.Override.Settings()[0].Word)
			}
		}
		require.ElementsMatch(t, c.want, []Policy{offered[100], offered[101]}, name)
		require.Empty(t, Prove(w.s.withGuestPolicies(offered)).blockedGuests(), name)
	}
}
