package ha_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/bmc"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/modules/ha"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/stretchr/testify/require"
)

const lossOf100 = "unreplicated_data:vm100"

// replicated is a cluster with two running VMs on pve3. VM 100 is replicated to pve1, and VM 101 needs no replica.
func replicated(t *testing.T) *labkit.Target {
	t.Helper()
	target := labkit.New(t, 3, func(s *lab.Spec) {
		for i := range s.Hosts {
			s.Hosts[i].BMC = &bmc.Spec{Address: fmt.Sprintf("198.51.100.%d", 11+i), User: "fence", Password: labkit.Password}
			s.Hosts[i].Packages = []string{"ipmitool"}
			s.Hosts[i].Pools = []string{"tank"}
		}
	})
	target.Form()
	target.Must("pve3", "pvesm add zfspool tank --pool tank --content images,rootdir")
	db := guest.Spec{ID: 100, Name: "db", Running: true, Disks: []guest.Disk{{Storage: "tank", SizeGiB: 4}}}
	for _, g := range []guest.Spec{db, {ID: 101, Name: "web", Running: true}} {
		require.NoError(t, target.Lab.AddGuest(t.Context(), "pve3", g))
	}
	target.Must("pve3", "pvesr create-local-job 100-0 pve1 --schedule 03:00 && pvesr run --id 100-0")
	target.Eventually("pve1", "grep -q '/101:' /etc/pve/.rrd")
	return target
}

// requireLoss checks that a task is refused for the data of VM 100 alone. It returns the last change of the accepted plan.
func requireLoss(t *testing.T, target *labkit.Target, name, args string) module.Change {
	t.Helper()
	m := labkit.Only(t, ha.All(), name)
	_, err := target.Plan(m, args)
	var refusals module.Refusals
	require.ErrorAs(t, err, &refusals)
	require.Len(t, refusals, 1, err)
	require.Equal(t, lossOf100, refusals[0].Problem, err)
	require.Regexp(t, `pve1 from \d{4}-\d\d-\d\d`, refusals[0].Saw)

	target.Accepted = []string{lossOf100}
	changes, err := target.Plan(m, args)
	target.Accepted = nil
	require.NoError(t, err)
	last := changes[len(changes)-1]
	require.Equal(t, module.RiskDestructive, last.Risk)
	require.Contains(t, last.Final, "vm 100")
	require.NotContains(t, last.Final, "vm 101")
	return last
}

func requireNoLoss(t *testing.T, target *labkit.Target, name, args string) {
	t.Helper()
	changes, err := target.Plan(labkit.Only(t, ha.All(), name), args)
	require.NoError(t, err)
	require.NotEmpty(t, changes)
	for _, c := range changes {
		require.Empty(t, c.Final)
	}
}

func TestLabAnOutageNamesItsStopsAndLosses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const cut = device + "power = \"off\"\nconfirm = \"pve3\"\nguests = \"lose\"\n"
		both := []module.Stop{{Guest: "vm 100 (db)"}, {Guest: "vm 101 (web)"}}
		target := replicated(t)
		three := on(target, "pve3")
		requireNoLoss(t, three, "fence_device", cut) // without HA, the guest waits for its node
		planned, err := three.Plan(labkit.Only(t, ha.All(), "fence_device"), cut)
		require.NoError(t, err)

		target.Converge(labkit.Only(t, ha.All(), "ha_group"), "name = \"db\"\nnodes = { pve3 = 2, pve1 = 1 }\nresources = [\"vm:100\", \"vm:101\"]")
		require.ErrorContains(t, three.Apply(planned), "vm 100", "the guest came under HA after the plan")
		require.True(t, target.Lab.Machine("pve3").Powered())

		require.ElementsMatch(t, both, requireLoss(t, target, "failover_drill", drillArgs).Impact.Stops)
		require.ElementsMatch(t, both, requireLoss(t, target, "failover_drill", drillArgs+"fence {\n"+device+"}\n").Impact.Stops)
		require.ElementsMatch(t, both, requireLoss(t, three, "fence_device", cut).Impact.Stops)

		target.Earlier = []module.Planned{traits.Planned("service", forecast.Services, module.Change{Host: "pve1"})}
		require.NotEmpty(t, requireLoss(t, target, "failover_drill", drillArgs).Predicted)
		target.Earlier = nil

		resource := labkit.Only(t, ha.All(), "ha_resource")
		target.Converge(resource, "resources = [\"vm:100\"]\nstate = \"stopped\"")
		requireLoss(t, target, "failover_drill", drillArgs)
		target.Converge(resource, "resources = [\"vm:100\"]\nstate = \"disabled\"")
		requireNoLoss(t, target, "failover_drill", drillArgs)
	})
}

func TestLabAnEditDoesNotRecoverAReplica(t *testing.T) {
	const (
		start    = "resources = [\"vm:100\", \"vm:101\"]\nstate = \"started\""
		tied     = "ha-manager add vm:100 && ha-manager rules add node-affinity home --resources vm:100 --nodes pve3 --strict 1"
		homeRule = "name = \"home\"\ntype = \"node-affinity\"\nresources = [\"vm:100\"]\n"
	)
	type edit struct{ module, args string }
	for name, c := range map[string]struct {
		before           string
		losing, harmless []edit
	}{
		"not under HA": {
			before: "true",
			losing: []edit{{"ha_resource", start}, {"ha_resource", "resources = [\"vm:100\"]\nstate = \"stopped\""}},
			harmless: []edit{
				{"ha_resource", "resources = [\"vm:101\"]\nstate = \"started\""},
				{"ha_resource", "resources = [\"vm:100\"]\nstate = \"ignored\""},
			},
		},
		"ignored": {
			before:   "ha-manager add vm:100 --state ignored",
			losing:   []edit{{"ha_resource", start}},
			harmless: []edit{{"ha_resource", "resources = [\"vm:100\"]\nmax_restart = 3"}},
		},
		"disabled": {
			before:   "ha-manager add vm:100 --state disabled",
			losing:   []edit{{"ha_resource", start}},
			harmless: []edit{{"ha_resource", "resources = [\"vm:100\"]\nensure = \"absent\""}},
		},
		"tied to its node": {
			before: tied,
			losing: []edit{
				{"ha_rule", homeRule + "nodes = { pve3 = 2, pve1 = 1 }"},
				{"ha_rule", homeRule + "nodes = { pve3 = 1 }\nensure = \"absent\""},
				{"ha_group", "name = \"home\"\nresources = [\"vm:100\"]\nnodes = { pve3 = 2, pve1 = 1 }"},
			},
			harmless: []edit{{"ha_resource", "resources = [\"vm:100\"]\nmax_restart = 3"}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				target := replicated(t)
				target.Must("pve1", c.before+" && sleep 120")
				target.Fault(lab.Fault{Kind: "power-off", Target: "pve3"})
				delete(target.Conns, "pve3") // the engine gets no connection either
				target.Eventually("pve1", `grep -q '"online": 0' /etc/pve/.members`)
				for _, e := range c.losing {
					requireLoss(t, target, e.module, e.args)
				}
				for _, e := range c.harmless {
					requireNoLoss(t, target, e.module, e.args)
				}
			})
		})
	}
}
