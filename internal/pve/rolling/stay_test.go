package rolling

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/stretchr/testify/require"
)

// underAuto is withGuest for a rolling block with the policy auto.
func underAuto(all ...func(*guest.Guest)) *world {
	w := withGuest(all...)
	w.s.Policies, w.s.Stays = Policies{Default: Auto, Containers: Auto}, map[int]bool{}
	return w
}

func TestAContainerStaysIfThatHalvesItsDowntime(t *testing.T) {
	chosen := map[bool]bool{}
	for _, back := range []Return{ReturnMoved, ReturnNever, ReturnBalanced} {
		for _, gibs := range []int64{1, 17, 30, 38, 39, 45, 78, 90, 416} {
			w := underAuto(container, localData(gibs))
			w.s.Return = back
			downtime := func(policy Policy) float64 {
				return Prove(w.s.withGuestPolicies(map[int]Policy{100: policy})).downtimeByGuest()[100]
			}
			stays := downtime(RestartContainer) >= 2*downtime(Shutdown)
			p := w.prove()
			require.Equal(t, map[int]bool{100: stays}, p.Stays, "%d GiB, %s", gibs, back)
			require.Equal(t, stays, plan(t, p, "a", 100).Fate == StopsIt)
			chosen[stays] = true

			w.s.Stays = p.Stays
			p.ReviewPolicies(w.s)
			require.Empty(t, p.Needless)
		}
	}
	require.Len(t, chosen, 2)
}

func TestWhatDecidesAboutALargeContainer(t *testing.T) {
	peerData := func(gibs int64) func(*guest.Guest) {
		return withVolume(guest.Volume{Key: "mp0", File: "local-zfs:subvol-101-disk-1", Storage: "local-zfs", Size: gibs * gib})
	}
	peer := func(all ...func(*guest.Guest)) func(*world) {
		return func(w *world) {
			w.s.Apart = Apart{"db"}
			w.guest(101, "a", gib, append(all, tagged("db"))...)
		}
	}
	for name, c := range map[string]struct {
		change func(*world)
		want   Fate
	}{
		"its copy exceeds the time limit": {func(w *world) { w.s.Speeds.Limit = time.Minute }, StopsIt},
		"the targets lack space": {func(w *world) {
			w.s.Space = map[string]map[string]int64{"b": {"local-zfs": gib}, "c": {"local-zfs": gib}}
		}, StopsIt},
		"auto by its tag":          {func(w *world) { w.s.Policies = Policies{Tags: map[string]Policy{"db": Auto}} }, StopsIt},
		"its peer migrates":        {peer(), StopsIt},
		"its peer is less slow":    {peer(container, peerData(300)), StopsIt},
		"its peer is slower":       {peer(container, peerData(500)), Moves},
		"its peer stops":           {peer(device), Moves},
		"under HA":                 {func(w *world) { w.managed(100) }, Moves},
		"manual work":              {func(w *world) { w.node("a").Work.Manual = true }, Moves},
		"its node does not return": {func(w *world) { w.s.Policies.Permanent = true }, Moves},
		"it cannot start again":    {func(w *world) { w.s.Unstartable = map[int]module.Diagnosis{100: {}} }, Moves},
		"it runs pxrun":            {func(w *world) { w.s.Own = Own{Guest: 100, Node: "a", Container: true} }, Moves},
		"a router":                 {func(w *world) { w.s.Servers = infra.New(w.s.Site, infra.Roles{100: {infra.NetworkAccess}}) }, Moves},
		"its own policy":           {func(w *world) { w.s.Policies.Guests = map[int]Policy{100: RestartContainer} }, Moves},
		"an earlier decision":      {func(w *world) { w.s.Stays[100] = false }, Moves},
		"no task starts it again":  {func(w *world) { w.s.Stays = nil }, Moves},
	} {
		w := underAuto(container, localData(400), tagged("db"))
		c.change(w)
		require.Equal(t, c.want, plan(t, w.prove(), "a", 100).Fate, name)
	}
}

func TestAReplicatedContainerMigrates(t *testing.T) {
	w := underAuto(container, func(g *guest.Guest) {
		g.Jobs = []guest.Job{{ID: "100-0", Target: "b"}}
		g.Volumes[0] = guest.Volume{Key: "rootfs", File: "local-zfs:subvol-100-disk-0", Storage: "local-zfs", Size: 400 * gib, Replicate: true}
	})
	require.Equal(t, Moves, plan(t, w.prove(), "a", 100).Fate)
}

func TestADrainFollowsTheDecisionUnlessAPeerStops(t *testing.T) {
	w := underAuto(container, tagged("db"))
	w.s.Stays[100], w.s.Apart = true, Apart{"db"}
	require.Equal(t, StopsIt, Targets(w.s, "a", nil)[0].Fate)

	w.guest(101, "a", gib, device, tagged("db"))
	require.Equal(t, Moves, Targets(w.s, "a", nil)[0].Fate)
}

func TestAContainerDoesNotStayInMemoryThatOthersNeed(t *testing.T) {
	w := newWorld("a", "b", "c").guest(100, "a", 30*gib, container, localData(400)).guest(101, "b", 50*gib).guest(102, "c", 30*gib)
	w.s.Policies, w.s.Stays = Policies{Default: Auto, Containers: Auto}, map[int]bool{}
	w.node("a").Canary, w.s.Nodes = true, w.s.Nodes[:2]
	p := w.prove()
	require.Empty(t, p.Blocks)
	require.Equal(t, Moves, plan(t, p, "a", 100).Fate)
}

func TestAutoIsAdvisedForALargeContainer(t *testing.T) {
	w := underAuto(container, localData(4000))
	w.s.Policies, w.s.Speeds.Limit = Policies{}, time.Hour
	blocks := OfferAuto(w.s, w.prove().Blocks)
	require.Equal(t, autoFor(guest.CT).String(), blocks[0].auto.String())
}

func TestGuestsKeepRunningOnAnUnarmedNode(t *testing.T) {
	build := func() *world {
		w := underAuto(container).guest(101, "a", gib, device).guest(102, "a", gib).guest(103, "b", gib).managed(103)
		w.s.Site.HA.Manager.Master = "b"
		for i := range w.s.Nodes {
			w.s.Nodes[i].Work = Work{Packages: 1, Reboot: No, QEMU: "10.0.2-4", Manager: "9.0.11"}
		}
		w.node("a").Work.KeepsGuests = true
		return w
	}
	p := build().prove()
	require.Equal(t, "a", p.Order[0], "before an HA guest arms it")
	require.Zero(t, p.Stops)
	require.True(t, plan(t, p, "a", 100).KeepsRunning)
	require.True(t, plan(t, p, "a", 101).KeepsRunning)
	require.Equal(t, Moves, plan(t, p, "a", 102).Fate)

	visited := build()
	visited.node("b").Canary = true
	visited.s.Site.HA.Manager.Nodes["c"] = "unknown" // so that the HA guest goes to a
	require.Equal(t, StopsIt, plan(t, visited.prove(), "a", 101).Fate)

	forbidden := build()
	forbidden.s.Policies = Policies{}
	require.Equal(t, Blocked, plan(t, forbidden.prove(), "a", 101).Fate, "the stop may still be needed")
}
