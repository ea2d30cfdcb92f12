package rolling

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/stretchr/testify/require"
)

func affinity(strict bool, nodes ha.Nodes, sids ...string) ha.Rule {
	return ha.Rule{ID: "where", Type: ha.NodeAffinity, Nodes: nodes, Strict: strict, Resources: sids}
}

func between(kind string, sids ...string) ha.Rule {
	return ha.Rule{ID: kind, Type: ha.ResourceAffinity, Affinity: kind, Resources: sids}
}

// pve1 is emptied; vm 100 is under HA there.
func TestTheHAManagersChoiceIsForetold(t *testing.T) {
	for name, tt := range map[string]struct {
		prepare func(w *world)
		to      string
		why     string
	}{
		"the fewest services": {func(w *world) {
			w.guest(101, "pve2", gib).guest(102, "pve3", gib).guest(103, "pve4", gib).managed(101).managed(103)
		}, "pve3", "the node with the fewest HA services; the HA manager decides"},
		"guests that are not under HA do not count": {func(w *world) {
			w.guest(101, "pve2", 50*gib).guest(102, "pve3", gib).managed(102)
		}, "pve2", "the node with the fewest HA services; the HA manager decides"},
		"services that do not run do not count": {func(w *world) {
			w.guest(101, "pve2", gib).managed(101, func(r *ha.Resource) { r.State = "stopped" })
		}, "pve2", "the node with the fewest HA services; the HA manager decides"},
		"all running guests count since 5.1.2": {func(w *world) {
			w.guest(101, "pve2", gib).guest(102, "pve3", gib, stopped)
			w.s.Site.Nodes["pve1"].HAManager = "5.1.2"
		}, "pve3", "the node with the fewest guests; the HA manager decides"},
		"the static scheduler of an older master weighs only HA guests": {func(w *world) {
			w.guest(101, "pve2", 50*gib).guest(102, "pve3", 40*gib).managed(102).guest(103, "pve4", 45*gib)
			w.s.Scheduler, w.s.Site.Nodes["pve1"].HAManager, w.s.Site.Nodes["pve2"].HAManager = "static", "5.1.1", "5.2.0"
		}, "pve2", "the least loaded node, according to the static scheduler; the HA manager decides"},
		"the static scheduler weighs all guests since 5.1.2": {func(w *world) {
			w.guest(101, "pve2", 50*gib).guest(102, "pve3", 40*gib).managed(102).guest(103, "pve4", 45*gib)
			w.s.Scheduler, w.s.Site.Nodes["pve1"].HAManager = "static", "5.1.2"
		}, "pve3", "the least loaded node, according to the static scheduler; the HA manager decides"},
		"the dynamic scheduler weighs what is measured": {func(w *world) {
			w.guest(101, "pve4", 50*gib).managed(101)
			busy := ha.Usage{Max: ha.Load{CPUs: 8}, Used: ha.Load{CPUs: 7}}
			w.s.Scheduler, w.s.Site.HA.NodeUsage = "dynamic", map[string]ha.Usage{"pve2": busy, "pve3": busy, "pve4": {Max: busy.Max}}
		}, "pve4", "the least loaded node, according to the dynamic scheduler; the HA manager decides"},
		"off the nodes of a negative affinity": {func(w *world) {
			w.s.Site.HA.Rules = ha.ParseRules([]byte("node-affinity: off\n\taffinity negative\n\tnodes pve2,pve3\n\tresources vm:100\n"))
		}, "pve4", "among the nodes in its affinity rule with priority 0; the HA manager decides"},
		"a rule with a removed node holds": {func(w *world) {
			w.rule(affinity(true, ha.Nodes{"gone": 2, "pve4": 1}, "vm:100"))
		}, "pve4", "among the nodes in its affinity rule with priority 1; the HA manager decides"},
		"a rule of an unknown type": {func(w *world) {
			w.rule(ha.Rule{ID: "new", Type: "rack-affinity", Resources: []string{"vm:100"}})
		}, "", "the HA manager has no target for the guest: no target can be predicted: HA rule new is of type rack-affinity, which pxrun does not support; the guest would stay on the node"},
		"the highest priority of its affinity": {func(w *world) {
			w.rule(affinity(true, ha.Nodes{"pve1": 9, "pve3": 1, "pve4": 2}, "vm:100"))
		}, "pve4", "among the nodes in its affinity rule with priority 2; the HA manager decides"},
		"the next priority when the first is not there": {func(w *world) {
			w.rule(affinity(true, ha.Nodes{"pve1": 9, "pve3": 1, "pve4": 2}, "vm:100"))
			w.s.Site.HA.Manager.Nodes["pve4"] = "unknown"
		}, "pve3", "among the nodes in its affinity rule with priority 1; the HA manager decides"},
		"outside of its affinity if that is not strict": {func(w *world) {
			w.rule(affinity(false, ha.Nodes{"pve1": 1}, "vm:100"))
		}, "pve2", "no node in its affinity rule is available, and the rule is not strict; the HA manager decides"},
		"nowhere if it is strict": {func(w *world) {
			w.rule(affinity(true, ha.Nodes{"pve1": 1}, "vm:100"))
		}, "", "the HA manager has no target for the guest: HA rule where restricts its guests to one node, pve1; the guest would stay on the node"},
		"a rule that is off says nothing": {func(w *world) {
			r := affinity(true, ha.Nodes{"pve1": 1}, "vm:100")
			r.Disabled = true
			w.rule(r)
		}, "pve2", "the node with the fewest HA services; the HA manager decides"},
		"a group of Proxmox VE 8": {func(w *world) {
			w.s.Site.HA.Groups = []ha.Group{{Name: "g", Nodes: ha.Nodes{"pve1": 2, "pve4": 1}, Restricted: true}}
			w.s.Site.HA.Resources[0].Group = "g"
		}, "pve4", "among the nodes in its affinity rule with priority 1; the HA manager decides"},
		"together": {func(w *world) {
			w.guest(101, "pve4", gib).managed(101).rule(between(ha.Positive, "vm:100", "vm:101"))
		}, "pve4", "kept with other guests by a positive affinity rule; the HA manager decides"},
		"together by way of a third": {func(w *world) {
			w.guest(101, "pve3", gib).guest(102, "pve3", gib).managed(101).managed(102)
			r := between(ha.Positive, "vm:101", "vm:102")
			r.ID = "other"
			w.rule(between(ha.Positive, "vm:100", "vm:101")).rule(r)
		}, "pve3", "kept with other guests by a positive affinity rule; the HA manager decides"},
		"apart": {func(w *world) {
			w.guest(101, "pve2", gib).guest(102, "pve3", gib).guest(103, "pve4", gib).guest(104, "pve4", gib)
			w.managed(101).managed(102).managed(103).managed(104)
			w.rule(between(ha.Negative, "vm:100", "vm:101", "vm:102"))
		}, "pve4", "the node with the fewest HA services; the HA manager decides"},
		"apart from services on every node": {func(w *world) {
			w.guest(101, "pve2", gib).guest(102, "pve3", gib).guest(103, "pve4", gib)
			w.managed(101).managed(102).managed(103).rule(between(ha.Negative, "vm:100", "vm:101", "vm:102", "vm:103"))
		}, "", "the HA manager has no target for the guest: every other allowed node runs a guest that must be kept separate because of HA rule negative; the guest would stay on the node"},
		"without room there": {func(w *world) {
			w.guest(101, "pve2", 60*gib)
		}, "", "it needs 8 GiB of memory, and the HA manager would migrate it to pve2: only 4 GiB free"},
		"disarmed": {func(w *world) { w.s.Site.HA.Manager.Disarmed = "freeze" }, "", "the HA manager would migrate the guest to pve2: the HA stack is disarmed (freeze): commands are ignored"},
		"in error": {func(w *world) { w.s.Site.Guests[0].Managed.Service.State = "error" }, "", "the HA manager would migrate the guest to pve2: the guest is in the HA state \"error\", so the HA manager does not act on it"},
		"a storage that is not there": {func(w *world) { w.s.Site.Storages[0].Values["nodes"] = "pve1,pve3" }, "",
			"the HA manager would migrate the guest to pve2: storage san of san:100/vm-100-disk-0.raw is not available on pve2"},
		"a node that was not asked": {func(w *world) { delete(w.s.Site.Nodes, "pve2") }, "", "the HA manager would migrate the guest to pve2, and pve2 was not queried"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld("pve1", "pve2", "pve3", "pve4")
			w.guest(100, "pve1", 8*gib).managed(100)
			tt.prepare(w)
			g := Targets(w.s, "pve1", nil)[0]
			require.Equal(t, tt.why, g.Why)
			require.Equal(t, tt.to, g.To)
			require.True(t, g.ByHA)
			require.Equal(t, tt.to == "", g.Fate == Blocked)
		})
	}
}

func TestServicesFollowEachOther(t *testing.T) {
	w := newWorld("pve1", "pve2", "pve3", "pve4")
	for id := 100; id < 104; id++ {
		w.guest(id, "pve1", gib).managed(id)
	}
	w.rule(between(ha.Positive, "vm:100", "vm:101")).rule(between(ha.Negative, "vm:102", "vm:103"))
	plans := Targets(w.s, "pve1", nil)
	require.Equal(t, plans[0].To, plans[1].To)
	require.NotEqual(t, plans[2].To, plans[3].To)
}

func TestPoliciesOfGuestsUnderHA(t *testing.T) {
	for name, tt := range map[string]struct {
		policy  Policy
		prepare func(w *world)
		fate    Fate
		why     string
	}{
		"shut down through the HA manager": {Shutdown, func(*world) {}, StopsIt, "its policy is shutdown"},
		"leave cannot be, it is moved":     {Leave, func(*world) {}, Moves, "the node with the fewest HA services; the HA manager decides"},
		"leave, and it has nowhere to go":  {Leave, func(w *world) { w.rule(affinity(true, ha.Nodes{"pve1": 1}, "vm:100")) }, Stays, "cannot migrate: the HA manager has no target for the guest: HA rule where restricts its guests to one node, pve1; the guest would stay on the node"},
		"block":                            {Refuse, func(*world) {}, Blocked, "running, and the guest policy is \"block\""},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld("pve1", "pve2", "pve3")
			w.guest(100, "pve1", 8*gib).managed(100)
			w.s.Policies.Guests = map[int]Policy{100: tt.policy}
			tt.prepare(w)
			g := Targets(w.s, "pve1", nil)[0]
			require.Equal(t, tt.fate, g.Fate)
			require.Equal(t, tt.why, g.Why)
		})
	}
}

// The HA manager copies local disks and restarts containers without being asked: policies must allow it.
func TestTheHAManagerMayNotDoWhatPoliciesForbid(t *testing.T) {
	w := newWorld("pve1", "pve2", "pve3")
	w.guest(100, "pve1", 8*gib, local).guest(101, "pve1", 8*gib, container).managed(100).managed(101)
	for _, g := range Targets(w.s, "pve1", nil) {
		require.Equal(t, Blocked, g.Fate, g.Guest)
	}
	w.s.Policies = Policies{Default: MigrateWithDisks, Containers: RestartContainer}
	plans := Targets(w.s, "pve1", nil)
	require.Equal(t, []Fate{Moves, Moves}, []Fate{plans[0].Fate, plans[1].Fate})
	require.Equal(t, 100*gib, plans[0].DiskBytes)
	require.True(t, plans[1].Stopping())
}

func TestRulesThatContradictEachOtherAreIgnoredAndTold(t *testing.T) {
	w := newWorld("pve1", "pve2", "pve3")
	w.guest(100, "pve1", gib).guest(101, "pve2", gib).managed(100).managed(101)
	w.rule(between(ha.Positive, "vm:100", "vm:101")).rule(between(ha.Negative, "vm:100", "vm:101"))
	p := w.prove()
	require.Empty(t, p.Blocks)
	require.Len(t, p.Warnings, 1)
	require.Contains(t, p.Warnings[0], "the HA manager ignores rules that contradict each other")
	require.Equal(t, "pve3", plan(t, p, "pve1", 100).To)
}

func TestServicesGoHomeByThemselves(t *testing.T) {
	w := newWorld("pve1", "pve2", "pve3")
	w.guest(100, "pve2", gib).guest(101, "pve2", gib).guest(102, "pve2", gib)
	w.managed(100).managed(101, func(r *ha.Resource) { r.Failback = false })
	w.s.Return = ReturnNever
	p := w.prove()
	require.Empty(t, p.Blocks)
	s, _ := p.Step("pve2")
	require.Len(t, s.Home, 2, "102 is not under HA")
	require.Equal(t, 100, s.Home[0].ID)
	require.Equal(t, "pve2", s.Home[0].To)
	require.Equal(t, "the HA manager migrates it back", s.Home[0].Why)
	require.Equal(t, Stays, s.Home[1].Fate)
	require.Equal(t, "the HA manager does not migrate it back: its failback is off", s.Home[1].Why)
	require.Contains(t, p.MayChange, "The HA manager decides where HA guests go; the plan predicts this from the HA rules.")
}

func TestAServiceThatCannotGoBackBlocks(t *testing.T) {
	w := newWorld("pve1", "pve2", "pve3")
	w.guest(100, "pve2", gib).managed(100)
	w.s.Site.Guests[0].CPU = "host"
	w.s.Site.Nodes["pve1"].Flags = map[string]bool{"sse4_2": true, "avx": true}
	w.s.Site.Nodes["pve3"].Flags = map[string]bool{"sse4_2": true, "avx": true}
	p := w.prove()
	require.NotEmpty(t, p.Blocks)
	require.Equal(t, "pve2: vm 100 (g100): the HA manager would migrate it back to pve2, where it cannot run: the VM uses the host CPU (cpu: host), but pve2 does not have the CPU flag avx", p.Blocks[0].String())
	require.Equal(t, HAGate, p.Blocks[0].Gate)
}

func TestServicesThatLeftCountNoMore(t *testing.T) {
	w := newWorld("pve1", "pve2", "pve3")
	stay := func(r *ha.Resource) { r.Failback = false }
	w.guest(100, "pve2", gib).guest(101, "pve2", gib).guest(102, "pve3", 8*gib).guest(103, "pve1", gib).guest(104, "pve1", gib)
	for id := 100; id < 105; id++ {
		w.managed(id, stay)
	}
	p := w.prove()
	require.Empty(t, p.Blocks)
	require.Equal(t, "pve2", p.Order[0])
	require.Equal(t, "pve2", plan(t, p, "pve3", 102).To, "both of its services are elsewhere and stay there")
}

func TestWhatTheHAManagerDoesAlreadyIsWaitedFor(t *testing.T) {
	w := newWorld("pve1", "pve2", "pve3")
	w.guest(100, "pve1", gib).guest(101, "pve1", gib).managed(100).managed(101)
	w.s.Site.HA.Manager.Maintenance = []string{"pve1"}
	w.s.Site.Guests[0].Managed.Service = ha.Service{Node: "pve1", State: "migrate", Target: "pve3", MaintenanceNode: "pve1"}
	w.s.Site.Guests[0].Lock = "migrate"
	w.s.Site.Guests[1].Managed.Service.State = "request_start"
	plans := Targets(w.s, "pve1", nil)
	require.Equal(t, "pve3", plans[0].To)
	require.Equal(t, "it is already migrating there; the HA manager decides", plans[0].Why)
	require.Equal(t, []string{"it is currently locked (migrate): the run will wait until the lock is released", "an HA operation is in progress (migrate): the run will wait until it finishes"}, plans[0].Notes)
	require.Equal(t, "pve2", plans[1].To)

	w.s.Site.Guests[1].Managed.Service.State = "request_stop"
	require.Empty(t, Targets(w.s, "pve1", nil)[1].Blocks)

	w.s.Site.Guests[1].Managed.Service.State = "recovery"
	require.Equal(t, Blocked, Targets(w.s, "pve1", nil)[1].Fate)
}

func TestAutoRebalanceIsAnnounced(t *testing.T) {
	w := newWorld(nodes(3)...)
	w.guest(100, "pve1", gib, container).managed(100).guest(101, "pve1", gib, container).managed(101, func(r *ha.Resource) { r.NoRebalance = true })
	w.s.Site.AutoRebalance = true
	require.Empty(t, w.prove().Warnings, "the basic scheduler does not rebalance")
	w.s.Scheduler = "static"
	require.Contains(t, w.prove().Warnings[0], "not in this plan, with a restart for containers (ct:100);")
}
