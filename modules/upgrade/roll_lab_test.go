package upgrade

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	labguest "github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/stretchr/testify/require"
)

// blockOver is a rolling block whose drains have the same arguments.
func blockOver(t *testing.T, args string, nodes ...string) module.Roll {
	t.Helper()
	hostOf := func(name string) module.RollHost {
		return module.RollHost{Name: name, Args: testkit.Args(t, drainModule(), args)}
	}
	return module.Roll{MaxUnavailable: 1, Hosts: lists.Map(nodes, hostOf)}
}

func asPlan(r module.Roll) module.Roll {
	r.Planning = true
	return r
}

func rollOn(t *testing.T, target module.Target, r module.Roll) module.Course {
	t.Helper()
	c, err := drainer{nobody, nobody}.roll(t.Context(), target, r)
	require.NoError(t, err)
	return c
}

func problemsOf(c module.Course) []string {
	return lists.Map(c.Refusals, func(r *module.Refusal) string { return r.Problem })
}

func TestARunRefusesOnlyWhatStopsItsNextNode(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addGuest(t, tgt, "pve2", labguest.Spec{ID: 200, Type: "lxc", Running: true})
		both, alone := blockOver(t, "", "pve1", "pve2"), blockOver(t, "", "pve2")
		require.NotEmpty(t, rollOn(t, tgt, asPlan(both)).Refusals)
		require.NotEmpty(t, rollOn(t, tgt, alone).Refusals)
		require.Empty(t, rollOn(t, tgt, both).Refusals)
		require.NotEmpty(t, rollOn(t, tgt, blockOver(t, `mode = "auto"`, "pve1", "pve2")).Refusals, "the plan may have left this to the run")
	})
}

func TestANodeThatOnlyReturnsGoesFirst(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addGuest(t, tgt, "pve2", onSAN(100))
		tgt.Converge(drainModule(), "")
		r := blockOver(t, "", "pve1", "pve2")
		r.Hosts[1].CleanUp = true
		planned := rollOn(t, tgt, asPlan(r))
		require.Empty(t, planned.Refusals)
		require.Equal(t, []string{"pve2", "pve1"}, planned.Order)
		running := rollOn(t, tgt, r)
		require.Equal(t, []string{"pve2"}, running.Next)
		require.Equal(t, planned.Order, running.Order)
	})
}

func TestNoBlockStartsBesideAReservedNode(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		tgt.Must("pve3", "mkdir -p "+notesDir+"; echo other >/var/lib/pxrun/handover")
		r := blockOver(t, "", "pve2")
		for _, r := range []module.Roll{r, asPlan(r)} {
			require.ErrorContains(t, rollOn(t, tgt, r).Refusals, "reserved")
		}
	})
}

func TestABlockNamesTheNodeThatCannotBeRead(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addGuest(t, tgt, "pve2", labguest.Spec{ID: 200, Type: "lxc", Running: true})
		delete(tgt.Conns, "pve3")
		r := blockOver(t, "", "pve2")
		for _, r := range []module.Roll{r, asPlan(r)} {
			require.Equal(t, []string{"reachable:pve3"}, problemsOf(rollOn(t, tgt, r)))
		}
		tgt.Must("pve2", "mkdir -p "+notesDir+"; echo '{\"run\":' >"+ledgerFile)
		require.Equal(t, []string{"read:pve2:rolling.json+essential"}, problemsOf(rollOn(t, tgt, asPlan(r))))
	})
}

func TestABlockFindsAClosedRouteBeforeItsFirstDrain(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addGuest(t, tgt, "pve2", onSAN(100))
		tgt.Must("pve1", "echo 'migration: type=insecure,network=10.0.1.0/24' >/etc/pve/datacenter.cfg")
		tgt.Fault(lab.Fault{Kind: "firewall"})
		r := blockOver(t, `mode = "auto"`, "pve1", "pve2")
		for _, r := range []module.Roll{r, asPlan(r)} {
			require.NotEmpty(t, rollOn(t, tgt, r).Refusals)
		}
	})
}

func TestABlockFindsADisabledReplicationBeforeItsFirstDrain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := replicatedLab(t, "lxc", "pvesr disable 200-0 && sleep 1000")
		r := blockOver(t, everyGuestReturns+"\nmode = \"auto\"", "pve2")
		for _, r := range []module.Roll{r, asPlan(r)} {
			require.Equal(t, []string{"replication:200-0"}, problemsOf(rollOn(t, tgt, r)))
		}
	})
}

func TestAResumeIsNotRefusedForAReplica(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := replicatedLab(t, "lxc", "pvesr disable 200-0 && sleep 1000")
		require.NoError(t, writeLedger(t.Context(), tgt, ledger{Run: tgt.RunID, Node: "pve3"}))
		r := blockOver(t, everyGuestReturns, "pve2", "pve3")
		r.Hosts[1].CleanUp = true
		require.Empty(t, rollOn(t, tgt, asPlan(r)).Refusals)
	})
}

func TestARollbackDrainsNoDisconnectedNode(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		tgt.Fault(lab.Fault{Kind: "partition", Value: "pve1,pve3|pve2"})
		tgt.Eventually("pve1", `grep pve2 /etc/pve/.members | grep -q '"online": 0'`)
		tgt.InRollback = true
		c := rollOn(t, tgt, asPlan(blockOver(t, "", "pve2")))
		require.ErrorContains(t, c.Refusals, "disconnected")
	})
}

func TestAnUpgradeTestsItsCanaryAndARollbackDoesNot(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addGuest(t, tgt, "pve2", onSAN(100))
		r := asPlan(blockOver(t, "", "pve1", "pve2"))
		r.Canary, r.Soak = 1, time.Minute
		for i := range r.Hosts {
			r.Hosts[i].Unknown = "the packages are not known yet"
		}
		require.NotEmpty(t, rollOn(t, tgt, r).Trials)
		tgt.InRollback = true
		require.Empty(t, rollOn(t, tgt, r).Trials)
	})
}

func TestAPlanDoesNotRefuseADrainThatMayNotBeNeeded(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addGuest(t, tgt, "pve2", labguest.Spec{ID: 200, Type: "lxc", Running: true})
		addGuest(t, tgt, "pve2", onSAN(100))
		tgt.Must("pve1", "echo 'migration: type=insecure,network=10.0.1.0/24' >/etc/pve/datacenter.cfg")
		tgt.Fault(lab.Fault{Kind: "firewall"})
		r := asPlan(blockOver(t, `mode = "auto"`, "pve2"))
		r.Hosts[0].Work = []module.Planned{traits.Planned("upgrade", forecast.Upgrades, module.Change{ID: "pve2/" + Job, Host: "pve2", Intent: packages.Demand{Unsure: true}})}
		tgt.RunID = "" // only a plan leaves the drain open
		require.Empty(t, rollOn(t, tgt, r).Refusals)
	})
}

func TestAPlanRefusesAnUnreadMigrationCheck(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addGuest(t, tgt, "pve2", onSAN(100))
		const pvesh = `#!/bin/sh\ncase "$*" in *100/migrate*) echo a new format ;; *) exec /usr/bin/pvesh "$@" ;; esac\n`
		tgt.Must("pve2", "mkdir -p /usr/local/sbin && cd /usr/local/sbin && printf '"+pvesh+"' >pvesh && chmod 755 pvesh")
		require.Regexp(t, "^read:pve2:", problemsOf(rollOn(t, tgt, asPlan(blockOver(t, "", "pve2"))))[0])
	})
}
