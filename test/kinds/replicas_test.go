package kinds_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

const replicaTasks = joinTasks + `
task "storage" "tank" {
  type    = "zfspool"
  pool    = "tank"
  content = ["images", "rootdir"]
  nodes   = [cluster.lab.pve1, cluster.lab.pve2]
}
task "replication" "copy" {
  guest  = 200
  target = cluster.lab.pve1
}
task "ha_resource" "runs" { resources = ["ct:200"] }
`

// newReplicaSite has the HA container 200 on pve2, and its replica on pve1.
func newReplicaSite(t *testing.T) *site {
	s := newSiteWith(t, 0, 3, func(spec *lab.Spec, formed *lab.Formed) {
		spec.Hosts[0].Pools, spec.Hosts[1].Pools = []string{"tank"}, []string{"tank"}
		formed.Guests = nil
	})
	s.shell("pvesm add zfspool tank --pool tank --content images,rootdir --nodes pve1,pve2")
	disks := []guest.Disk{{Storage: "tank", SizeGiB: 4}}
	require.NoError(t, s.lab.AddGuest(t.Context(), "pve2", guest.Spec{ID: 200, Type: "lxc", Running: true, MemoryMiB: 512, Disks: disks}))
	s.declare(replicaTasks)
	s.expect(0, "apply", "site", "-i", s.dir, "--auto-approve")
	s.shell("ha-manager rules add node-affinity pair --resources ct:200 --nodes pve1,pve2 --strict 1 && sleep 60")
	return s
}

func TestScenarioAnOldReplicaIsReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newReplicaSite(t)
		defer s.close()
		const problem = "replication:pve2:200"
		status := func() string {
			_, out := s.run("status", "--failures", "--json", "-i", s.dir)
			return out
		}
		require.NotContains(t, status(), problem)
		require.Contains(t, status(), `"replica_age_ns"`)
		s.expect(0, "drift", "-i", s.dir)

		_, err := s.lab.AddFault(lab.Fault{Kind: "hang", Target: "pve2", Phase: "replication:sync"})
		require.NoError(t, err)
		<-time.After(time.Hour)
		require.Contains(t, status(), problem)
		s.expect(engine.ExitChanges, "drift", "-i", s.dir)
	})
}

func TestScenarioAFailureDuringARebootIsNoDrift(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newReplicaSite(t)
		defer s.close()
		powerOn := s.strike("power-off", "pve1")
		s.shellOn("pve2", "! pvesr run --id 200-0")
		powerOn()
		<-time.After(2 * time.Minute)
		s.shellOn("pve2", "pvesr status | grep 'exit code 255'")
		s.expect(0, "drift", "-i", s.dir)
	})
}

func TestScenarioAContainerReturnsToANewMachineAfterItsReplica(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newReplicaSite(t)
		defer s.close()
		const copying = 20 * time.Minute
		installed := false
		s.write("policy.hcl", `defaults "replace_node" { containers = "restart_container" }`)
		code, out := s.watched(builtIn, func(text string, _ func()) {
			if strings.Contains(text, installNow) && !installed {
				installed = true
				_, err := s.lab.AddFault(lab.Fault{Kind: "new-machine", Target: "pve2"})
				require.NoError(t, err)
				_, err = s.lab.AddFault(lab.Fault{Kind: "slow", Target: "pve1", Phase: "replication:sync", Value: copying.String()})
				require.NoError(t, err)
			} else if strings.Contains(text, `"type":"paused"`) {
				s.answer()
			}
		}, "apply", "replace_node", "--arg", "node=pve2", "--auto-approve", "--json")
		require.Zero(t, code, failures.FindAllString(out, -1))
		<-time.After(2 * time.Minute)
		require.Equal(t, []string{"pve2"}, s.lab.Guests().Where(200))
		outages := s.lab.Guests().Outages()
		require.Len(t, outages, 2, "one restart on each way")
		require.Less(t, outages[1].Duration, copying)
	})
}

func TestScenarioADeadNodeThatTheSitePrefersIsReplacedInOneRun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newReplicaSite(t)
		defer s.close()
		s.declare(replicaTasks + `
task "ha_rule" "pair" {
  type      = "node-affinity"
  resources = ["ct:200"]
  nodes     = { pve1 = 1, pve2 = 2 }
}
`)
		s.expect(0, "apply", "site", "-i", s.dir, "--auto-approve")
		s.strike("power-off", "pve2")
		<-time.After(5 * time.Minute)
		require.Equal(t, []string{"pve1"}, s.lab.Guests().Where(200))
		installed := false
		code, out := s.watched(builtIn, func(text string, _ func()) {
			if strings.Contains(text, installNow) && !installed {
				installed = true
				_, err := s.lab.AddFault(lab.Fault{Kind: "new-machine", Target: "pve2"})
				require.NoError(t, err)
			} else if strings.Contains(text, `"type":"paused"`) {
				s.answer()
			}
		}, "apply", "replace_node", "--arg", "node=pve2", "--auto-approve", "--json")
		require.Zero(t, code, failures.FindAllString(out, -1))
		<-time.After(2 * time.Minute)
		require.Equal(t, []string{"pve2"}, s.lab.Guests().Where(200))
		s.expect(0, "drift", "-i", s.dir)
	})
}
