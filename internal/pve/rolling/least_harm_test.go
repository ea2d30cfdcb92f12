package rolling

import (
	"errors"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/stretchr/testify/require"
)

type traits = []func(*guest.Guest)

const eject = "on a: qm set 100 --ide2 none,media=cdrom"

func withVolume(v guest.Volume) func(*guest.Guest) {
	return func(g *guest.Guest) { g.Volumes = append(g.Volumes, v) }
}

func isoOn(storage, snapshot string) func(*guest.Guest) {
	return withVolume(guest.Volume{Key: "ide2", File: storage + ":iso/a.iso", Storage: storage, CDROM: true, Snapshot: snapshot})
}

func iso(g *guest.Guest)       { isoOn("local-zfs", "")(g) }
func ownBridge(g *guest.Guest) { g.Bridges = []string{"vmbr7"} }

func localData(gibs int64) func(*guest.Guest) {
	return withVolume(guest.Volume{Key: "mp0", File: "local-zfs:subvol-100-disk-1", Storage: "local-zfs", Size: gibs * gib})
}

func withGuest(all ...func(*guest.Guest)) *world {
	w := newWorld("a", "b", "c").guest(100, "a", 2*gib, all...)
	w.s.Return = ReturnMoved
	return w
}

// firstPolicy is what a remedy takes from the blocks.
func firstPolicy(t *testing.T, p Proof) Policy {
	t.Helper()
	require.NotEmpty(t, p.Blocks)
	for _, b := range ByGuest(p.Blocks) {
		if settings := b.Override.Settings(); len(settings) > 0 {
			require.Equal(t, "guests", settings[0].Attribute)
			return Policy(settings[0].Word)
		}
	}
	return ""
}

func TestTheFirstPolicyHasTheLeastDowntime(t *testing.T) {
	chosen := map[Policy]bool{}
	for _, back := range []Return{ReturnMoved, ReturnNever} {
		for _, gibs := range []int64{1, 10, 17, 18, 25, 38, 39, 416} {
			w := withGuest(container, localData(gibs))
			w.s.Return = back
			downtime := func(policy Policy) float64 {
				return Prove(w.s.withGuestPolicies(map[int]Policy{100: policy})).downtimeByGuest()[100]
			}
			first := firstPolicy(t, w.prove())
			require.InDelta(t, min(downtime(Shutdown), downtime(RestartContainer)), downtime(first), 0.01, "%d GiB, %s", gibs, back)
			chosen[first] = true
		}
	}
	require.Len(t, chosen, 2)
}

func TestASlowContainerMigratesIfAShutdownIsWorse(t *testing.T) {
	for name, change := range map[string]func(*world){
		"it runs pxrun": func(w *world) { w.s.Own = Own{Guest: 100, Node: "a", Container: true} },
		"a router":      func(w *world) { w.s.Servers = infra.New(w.s.Site, infra.Roles{100: {infra.NetworkAccess}}) },
		"manual work":   func(w *world) { w.node("a").Work.Manual = true },
	} {
		w := withGuest(container, localData(400))
		change(w)
		require.Equal(t, RestartContainer, firstPolicy(t, w.prove()), name)
	}
}

func TestTheDecidingObstacleComesFirst(t *testing.T) {
	hostDrive := withVolume(guest.Volume{Key: "ide2", File: "cdrom", CDROM: true})
	huge := func(g *guest.Guest) { g.Memory = 100 * gib }
	for name, c := range map[string]struct {
		traits
		code   guest.Code
		policy Policy
	}{
		"an ISO":                   {traits{iso}, guest.LocalMedium, ""},
		"the node's drive":         {traits{hostDrive}, guest.LocalMedium, ""},
		"an ISO without a storage": {traits{isoOn("gone", "")}, guest.StorageMissing, ""},
		"an ISO and a local disk":  {traits{local, iso}, guest.LocalMedium, MigrateWithDisks},
		"an ISO and a device":      {traits{iso, device}, guest.LocalDevice, Shutdown},
		"an ISO in a snapshot":     {traits{isoOn("local-zfs", "old")}, guest.LocalMedium, Shutdown},
		"a container's bridge":     {traits{container, ownBridge}, guest.BridgeMissing, Shutdown},
		"a container's device":     {traits{container, device}, guest.LocalDevice, Shutdown},
		"a disk, and no memory":    {traits{local, huge}, guest.MemoryShort, Shutdown},
	} {
		for _, managed := range []bool{false, true} {
			w := withGuest(c.traits...)
			if managed {
				w.managed(100)
			}
			p := w.prove()
			if p.lacksMemory() { // the HA manager's target is known, so the memory has its own block
				require.Equal(t, []int{100}, OfferedStops(p.Blocks), name)
			} else {
				require.Equal(t, c.policy, firstPolicy(t, p), "%s, HA %t", name, managed)
			}
			require.Equal(t, c.code, p.Blocks[0].Code, "%s, HA %t", name, managed)
			require.Empty(t, p.TemporaryProblems(), name)
			if c.policy != Shutdown {
				require.Contains(t, p.Blocks[0].Fix, eject, name)
			}
		}
	}
}

func TestAFailedCheckGetsNoPolicy(t *testing.T) {
	w := withGuest()
	w.s.Preconditions = map[int]guest.Preconditions{100: {Refused: "timeout"}}
	require.Empty(t, firstPolicy(t, w.prove()))
}

func TestADefaultPolicyNeedsACertainObstacle(t *testing.T) {
	failCheck := func(w *world) { w.s.Preconditions = map[int]guest.Preconditions{100: {Refused: "timeout"}} }
	hideTargets := func(w *world) { w.s.Site.Nodes["b"].Memory, w.s.Site.Nodes["c"].Err = 0, errors.New("timeout") }
	fate := func(w *world, policy Policy, fault func(*world)) Fate {
		w.s.Policies.Default = policy
		fault(w)
		return Targets(w.s, "a", nil)[0].Fate
	}
	for _, policy := range []Policy{Shutdown, Leave} {
		require.Equal(t, Blocked, fate(withGuest(), policy, failCheck), policy)
		require.Equal(t, Blocked, fate(withGuest(), policy, hideTargets), policy)
	}
	require.Equal(t, StopsIt, fate(withGuest(device), Shutdown, failCheck))
}

func TestAnOfflineTargetIsTemporary(t *testing.T) {
	w := withGuest(replicatedTo("c")).guest(101, "a", gib, device)
	w.s.Site.Members.Nodes[2].Online, w.s.Ballot.Nodes[2].Online = false, false
	w.s.Nodes = w.s.Nodes[:2]
	require.Equal(t, []string{"guest:vm100"}, w.prove().TemporaryProblems())
}

func TestAGuestThatCannotStartIsNotOfferedAStop(t *testing.T) {
	for _, nodes := range [][]string{{"a"}, {"a", "b", "c"}} {
		w := newWorld(nodes...).guest(100, "a", gib, device).guest(101, "a", gib, device)
		require.Equal(t, []int{100, 101}, OfferedStops(w.prove().Blocks))

		w.s.Unstartable = map[int]module.Diagnosis{100: {Fix: eject}}
		p := w.prove()
		require.Equal(t, eject, p.Blocks[0].Fix)
		require.Zero(t, p.Blocks[0].Override)
		require.Equal(t, `guests = { "101" = "shutdown" }`, p.Blocks[1].Override.String())

		w.s.Policies.Default = Shutdown
		p = w.prove()
		require.True(t, plan(t, p, "a", 100).StaysDown)
		require.Zero(t, plan(t, p, "a", 100).Downtime)
		require.False(t, plan(t, p, "a", 101).StaysDown)
	}
}

func TestNeedlessDowntimeIsReported(t *testing.T) {
	byID := Policies{Guests: map[int]Policy{100: Shutdown}}
	for name, c := range map[string]struct {
		traits
		policies Policies
		fix      string
	}{
		"the reason is gone":    {nil, byID, "^remove 100"},
		"only an ISO":           {traits{iso}, byID, "^remove 100.*" + eject},
		"an ISO, by default":    {traits{iso}, Policies{Default: Shutdown}, "^eject.*" + eject},
		"an ISO, auto by tag":   {traits{iso, tagged("web")}, Policies{Tags: map[string]Policy{"web": Auto}}, "^eject.*" + eject},
		"a snapshot":            {traits{local, withSnapshot}, Policies{Default: Auto}, "^remove the snapshots.*qm listsnapshot 100.$"},
		"an ISO in a snapshot":  {traits{isoOn("local-zfs", "old")}, Policies{Default: Auto}, "^remove the snapshots.*" + eject},
		"a snapshot, by ID":     {traits{local, withSnapshot}, byID, "migrate_with_disks.*remove the snapshots"},
		"a snapshot, a device":  {traits{local, withSnapshot, device}, Policies{Default: Auto}, ""},
		"only a disk":           {traits{local}, byID, "migrate_with_disks"},
		"a small container":     {traits{container}, byID, "restart_container"},
		"a container has grown": {traits{container, localData(400)}, Policies{Containers: RestartContainer}, "shutdown"},
		"a large container":     {traits{container, localData(400)}, byID, ""},
		"a device":              {traits{device, iso}, byID, ""},
		"a bridge":              {traits{ownBridge}, byID, ""},
		"no memory":             {traits{func(g *guest.Guest) { g.Memory = 100 * gib }}, byID, ""},
		"a tag":                 {traits{tagged("batch")}, Policies{Tags: map[string]Policy{"batch": Shutdown}}, ""},
	} {
		w := withGuest(c.traits...)
		w.s.Policies = c.policies
		p := w.prove()
		p.ReviewPolicies(w.s)
		if c.fix == "" {
			require.Empty(t, p.Needless, name)
			continue
		}
		require.Len(t, p.Needless, 1, name)
		require.Regexp(t, c.fix, p.Needless[0].Remedy, name)
	}
}

func TestTheClientOfAStoppedServerKeepsItsPolicy(t *testing.T) {
	w := withGuest(device).guest(101, "a", gib).guest(102, "a", gib)
	w.s.Servers = infra.New(w.s.Site, infra.Roles{100: {"guest:101"}})
	w.s.Policies.Guests = map[int]Policy{100: Shutdown, 101: Shutdown, 102: Shutdown}
	p := w.prove()
	p.ReviewPolicies(w.s)
	require.Len(t, p.Needless, 1)
	require.Equal(t, "guest_policy:102:downtime", p.Needless[0].Name)
}
