package kinds_test

import (
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/stretchr/testify/require"
)

// removeFirst switches a node off, takes it out of the inventory, and makes its removal the site's first task.
func (s *editedSite) removeFirst(node, block string) {
	s.strike("power-off", node)
	<-time.After(5 * time.Minute) // the node may have been the HA master
	s.replace(block, "", freeRepositories, "task \"node_remove\" \"old\" {\nnode = \""+node+"\"\nconfirm = \""+node+"\"\n}\n"+freeRepositories)
}

func TestScenarioASiteBeginsWithTheRemovalOfANode(t *testing.T) {
	t.Parallel()
	const tasks = `task "preflight" "ready" {}` + joinTasks + `task "corosync_link" "links" {}
task "qdevice" "vote" {
arbiter = host.first
ensure = length(cluster.nodes) % 2 == 0 ? "present" : "absent"
}
task "datacenter" "options" { keyboard = "de" }
task "vm" "guest" {
id = 100
node = "pve1"
}
task "ha_group" "group" {
nodes = { pve1 = 1 }
resources = ["vm:100"]
}
task "health" "healthy" {}
`
	for node, c := range map[string]struct {
		nodes int
		votes string
	}{"pve4": {4, "3"}, "pve3": {3, "3"}} { // the QDevice goes, or comes
		t.Run(node, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newEditedSite(t, "9.1.8", c.nodes, c.nodes, tasks)
				s.removeFirst(node, linkedNode(c.nodes))
				s.expect(engine.ExitChanges, "drift", "-i", s.dir)
				s.apply(0)
				require.NotContains(t, s.shell("cat /etc/pve/corosync.conf"), node)
				require.Regexp(t, `Expected votes: +`+c.votes+`\s[^$]*Total votes: +`+c.votes, s.shell("pvecm status"))
				s.expect(0, "plan", "site", "--detailed-exitcode", "-i", s.dir)
				s.requireSettled()
			})
		})
	}
}

func TestScenarioTheMonitorOfARemovedNodeDoesNotCount(t *testing.T) {
	t.Parallel()
	tasks := joinTasks + "task \"ceph_init\" \"storage\" {\nnetwork = \"192.0.2.0/24\"\npool \"vm\" {}\n" +
		diskBlock(1, "A", "") + diskBlock(2, "A", "") + diskBlock(3, "A", "") + "}\n"
	synctest.Test(t, func(t *testing.T) {
		s := newEditedSite(t, "9.1.8", 4, 3, tasks)
		s.removeFirst("pve3", linkedNode(3))
		s.replace(linkedNode(2), linkedNode(2)+linkedNode(4), diskBlock(3, "A", ""), diskBlock(4, "A", ""))
		s.apply(0)
		require.Regexp(t, `"quorum_names": ?\[\s*"pve1",\s*"pve2",\s*"pve4"`, s.shell("ceph quorum_status -f json"))

		findings := s.findingsOf("drift")
		require.Len(t, findings, 2)
		command := regexp.MustCompile(`ceph (mon remove|osd out|osd safe-to-destroy|osd purge|osd crush remove) \w+( --yes-i-really-mean-it)?`)
		for _, f := range findings {
			s.shell(strings.Join(command.FindAllString(f.Statement(), -1), "; sleep 200; "))
		}
		s.shell(`sed -i -e '/^\[mon.pve3\]/d' -e '/public_addr = 192.0.2.13/d' -e 's/ 192.0.2.13//' /etc/pve/ceph.conf; sleep 60`)
		require.NotContains(t, s.shell("ceph mon dump; ceph osd tree; cat /etc/pve/ceph.conf"), "pve3")
		require.Contains(t, s.shell("ceph health"), "HEALTH_OK")
		s.requireSettled()
	})
}
