package rolling

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/stretchr/testify/require"
)

func TestFinishedNodesCountForALimitInPercent(t *testing.T) {
	for _, c := range []struct {
		limit    Limit
		doneSite string
		want     int
	}{
		{Limit{Percent: 40}, "", 2},
		{Limit{Percent: 40}, "south", 2},
		{Limit{Percent: 40, PerSite: true}, "", 2},
		{Limit{Percent: 40, PerSite: true}, "south", 1},
	} {
		w := newWorld("pve1", "pve2", "pve3", "pve4", "pve5")
		w.s.Nodes, w.s.Done, w.s.DoneSites = w.s.Nodes[1:], []string{"pve1"}, []string{c.doneSite}
		w.s.Max = c.limit
		require.Len(t, w.prove().Next, c.want, "%+v", c)
	}
}

func TestAHeldNodeStaysOutAfterItsUpgrade(t *testing.T) {
	prove := func(held []string, nodes ...string) Proof {
		w := newWorld(nodes...)
		w.guest(100, "pve1", gib).managed(100)
		w.s.Site.HA.Manager.Maintenance = []string{"pve2"}
		w.s.Tolerated, w.s.Held = []string{"pve2"}, held
		return w.prove()
	}
	require.Empty(t, prove(nil, "pve1", "pve2", "pve3").Blocks, "the release ends a drain's own maintenance")
	require.Equal(t, VotesGate, prove([]string{"pve2"}, "pve1", "pve2", "pve3").Blocks[0].Gate)

	p := prove([]string{"pve2"}, "pve1", "pve2", "pve3", "pve4", "pve5")
	require.Empty(t, p.Blocks)
	require.Equal(t, []int{4, 3, 3, 3, 3}, lists.Map(p.Rounds, func(r Round) int { return r.Votes.Left }))
	require.NotEqual(t, "pve2", plan(t, p, "pve1", 100).To)
}

func TestPendingChangesAreNamedIfTheGuestRestarts(t *testing.T) {
	vm := func(*guest.Guest) {}
	for name, c := range map[string]struct {
		kind   func(*guest.Guest)
		policy Policy
		reboot Need
		warns  int
	}{
		"a live migration":          {vm, Auto, Yes, 0},
		"a shutdown":                {vm, Shutdown, Yes, 1},
		"a shutdown by auto":        {device, Auto, Yes, 1},
		"a container that restarts": {container, Auto, Yes, 1},
		"left for the reboot":       {device, Leave, Yes, 1},
		"left without a reboot":     {device, Leave, No, 0},
		"a stopped guest":           {stopped, Shutdown, Yes, 0},
	} {
		prove := func(pending ...string) Proof {
			w := newWorld("pve1", "pve2", "pve3")
			w.guest(100, "pve1", gib, c.kind, func(g *guest.Guest) { g.Pending = pending })
			w.s.Policies.Guests, w.s.Return = map[int]Policy{100: c.policy}, ReturnMoved
			w.node("pve1").Work.Reboot = c.reboot
			return w.prove()
		}
		p := prove("bios")
		require.Empty(t, p.Blocks, name)
		require.Len(t, p.Warnings, len(prove().Warnings)+c.warns, name)
	}
}

func TestTheOverrideForTooLittleMemoryOffersAShutdown(t *testing.T) {
	w := newWorld("pve1", "pve2", "pve3")
	w.guest(100, "pve1", 40*gib).guest(101, "pve2", 40*gib).guest(102, "pve3", 40*gib)
	w.s.Nodes = w.s.Nodes[:1]
	offered := func() []string {
		b := ByGuest(w.prove().Blocks)[0]
		require.Equal(t, MemoryGate, b.Gate)
		require.Zero(t, b.Advice, "init shows the fix as the way to do without a policy")
		stops := lists.Filter(b.Override.Settings(), func(s permit.Setting) bool { return s.Attribute == "guests" })
		return lists.Map(stops, func(s permit.Setting) string { return s.Value })
	}
	w.s.Policies.Guests = map[int]Policy{101: Leave}
	require.Equal(t, []string{`{ "100" = "shutdown", "101" = "leave" }`}, offered())

	w.s.Unstartable = map[int]module.Diagnosis{100: {Saw: "its CD is missing", Fix: "eject it"}}
	require.Empty(t, offered())

	w.s.Unstartable, w.s.Policies.Permanent = nil, true
	require.Empty(t, offered())
}
