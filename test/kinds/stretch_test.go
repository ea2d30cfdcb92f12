package kinds_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/stretchr/testify/require"
)

var cephInTwoRooms = joinTasks + `
task "ceph_init" "storage" {
network = "10.0.2.0/24"
version = "squid"
repository = "no-subscription"
` + diskBlock(1, "A", "") + diskBlock(2, "A", "") + diskBlock(3, "A", "") + diskBlock(4, "A", "") + `crush {
locations = { pve1 = "a", pve2 = "a", pve3 = "b", pve4 = "b" }
}
pool "vm" {
storage = true
}
# more
}
`

const stretchBlock = "stretch {\ntiebreaker = \"pve5\"\n}\n"

func tiebreakerIs(node string) string {
	return `ceph mon dump -f json | grep '"tiebreaker_mon":"` + node + `"'`
}

var stretchEdits = []argumentEdit{
	{"ceph_init.stretch.tiebreaker", []string{"# more", stretchBlock + "# more"}, takesEffect, tiebreakerIs("pve5") + " && " + poolHas("vm", "size", "4"), "", nil},
	{"ceph_init.fs.name", []string{"# more", "fs \"files\" {}\n# more"}, takesEffect, poolHas("files_data", "crush_rule", "stretch_rule"), "", nil},
	{"ceph_init.pool.size", inPool("size = 3"), isRefused, poolHas("vm", "size", "3"), "remove size", nil},
	{"ceph_init.crush.locations", []string{`pve4 = "b"`, `pve4 = "c"`}, isRefused, "ceph osd tree | grep 'datacenter c'", "", nil},
	{"ceph_init.stretch.tiebreaker", []string{`tiebreaker = "pve5"`, `tiebreaker = "pve6"`}, takesEffect, tiebreakerIs("pve6"), "", nil},
}

func TestScenarioACephClusterIsStretchedAndItsTiebreakerMoves(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newEditedSite(t, "9.1.8", 6, 6, strings.Replace(cephInTwoRooms, "# more", "mons = [\"pve1\", \"pve3\", \"pve5\"]\n# more", 1))
		s.replace("mons = [\"pve1\", \"pve3\", \"pve5\"]\n", "")
		s.shellOn("pve6", `[ ! -e /etc/ceph/ceph.conf ] && pve8to9 | grep 'Ceph health reported'`) // a node without daemons
		s.play(stretchEdits)
		s.shell(`grep -F '[mds.pve1]' /etc/pve/ceph.conf && grep -F '[mds.pve3]' /etc/pve/ceph.conf`) // one in each room
		retire := func(want int, node string) string {
			return s.expect(want, "apply", "retire_node", "--arg", "node="+node, "--auto-approve", "-i", s.dir)
		}
		require.Contains(t, retire(engine.ExitRefused, "pve6"), "replace_node")
		require.True(t, s.lab.Machine("pve6").Up())
		retire(0, "pve5")
		s.shell(`ceph -s | grep -q HEALTH_OK; ceph mon stat | grep -q "5 mons"`)
	})
}

func TestScenarioAStretchedClusterIsMaintained(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newEditedSite(t, "9.1.8", 5, 5, strings.Replace(cephInTwoRooms, "# more", stretchBlock, 1))
		apply := func(runbook string, arguments ...string) {
			command := []string{"apply", runbook, "--auto-approve", "-i", s.dir}
			for _, argument := range arguments {
				command = append(command, "--arg", argument)
			}
			s.expect(0, command...)
		}
		requireHealthy := func() {
			s.shell(`set -e; ceph -s | grep -q HEALTH_OK; ceph mon stat | grep -q "5 mons"; ceph osd tree | grep -A4 'datacenter b' | grep -q pve4; ` + tiebreakerIs("pve5"))
			s.requireSettled()
		}
		requireCephVersion := func(version string) {
			s.shell(`ceph versions >/tmp/versions && ! grep 'ceph version' /tmp/versions | grep -vF 'ceph version ` + version + `'`)
		}
		requireHealthy()
		s.expect(0, "status", "-i", s.dir)

		for _, node := range []string{"pve5", "pve4"} {
			s.strike("power-off", node)
			require.NoError(t, s.lab.Reinstall(node))
			_, fingerprint := s.hostKey(node)
			apply("replace_node", "node="+node, "wipe_osds=true", "fingerprint="+fingerprint)
			requireHealthy()
		}

		s.replace(`ata-A1"`, `ata-A1"`+"\nencrypted = true")
		byRebuilding(s)
		requireHealthy()

		require.NoError(t, s.lab.AddUpdates(nil, "kernel", "ceph=19.2.5-pve1"))
		apply("rolling_upgrade", "soak=0s", "max_unavailable=2")
		requireCephVersion("19.2.5")
		requireHealthy()

		// An accepted failure must not cost a room its last monitor or OSD.
		osd := strings.TrimSpace(s.shell("ceph osd ls-tree pve3"))
		for unit, problem := range map[string]string{"ceph-mon.target": "ceph:MON_DOWN:mon.pve3", "ceph-osd.target": "ceph:OSD_DOWN:osd." + osd} {
			s.shellOn("pve3", "systemctl stop "+unit+"; sleep 20")
			for runbook, argument := range map[string]string{"maintenance": "node=pve4", "ceph_upgrade": "to=tentacle"} {
				out := s.expect(engine.ExitRefused, "plan", runbook, "--arg", argument, "--accept", problem, "-i", s.dir)
				require.Contains(t, strings.Join(strings.Fields(out), " "), "stretch mode")
			}
			s.shellOn("pve3", "systemctl start "+unit+"; sleep 120")
		}

		s.replace(`"squid"`, `"tentacle"`)
		apply("ceph_upgrade", "to=tentacle", "soak=0s")
		requireCephVersion("20.")
		requireHealthy()

		// Ceph's ok-to-stop would allow the second node of a room.
		powerOn := s.strike("power-off", "pve3")
		out := s.expect(engine.ExitRefused, "plan", "rolling_reboot", "--limit", "pve4", "--arg", "reboot=always", "--accept", "offline:pve3", "-i", s.dir)
		require.Contains(t, strings.Join(strings.Fields(out), " "), "stretch mode")
		powerOn()
		<-time.After(5 * time.Minute)

		imported := t.TempDir()
		s.expect(0, "import", "root@192.0.2.11", "--identity", s.key(), "-o", filepath.Join(imported, "site.hcl"))
		text, err := os.ReadFile(filepath.Join(imported, "site.hcl"))
		require.NoError(t, err)
		require.Contains(t, string(text), `tiebreaker = "pve5"`)
		s.expect(0, "plan", "site", "--detailed-exitcode", "-i", imported)

		// Ceph lowers min_size while a room is lost, and pxrun must not raise it.
		s.replace(inPool("min_size = 2")...)
		s.shellOn("pve3", "systemctl stop ceph-mon.target ceph-osd.target")
		s.shellOn("pve4", "systemctl stop ceph-mon.target; sleep 20; systemctl stop ceph-osd.target")
		<-time.After(time.Minute)
		require.True(t, s.holds(poolHas("vm", "min_size", "1")))
		require.NotContains(t, s.expect(0, "plan", "site", "-i", s.dir), "change pool")
	})
}
