package rolling_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab"
)

// How the cluster stands, and what the journal knows, at the ends that several faults have in common.
const (
	asBefore = ""
	upgraded = "pve1 new"
	bothNew  = "pve1 new, pve2 new"
	// emptied is pve1 without its guests, out of service.
	// putBack: the node is in service again, but a VM does not migrate from the upgraded pve3 to its older QEMU.
	putBack      = "100 on pve3"
	emptied      = "100 on pve3, 101 on pve2, 102 on pve3, pve1 maintenance, pve1 out"
	emptiedKnown = "pve1/drain/ct:102 pve1/drain/vm:100 pve1/ledger pve1/maintenance"
	// downOut is the same on a node that is down.
	downOut = "100 on pve3, 101 on pve2, 102 on pve3, pve1 down, pve1 out"
	// backOut is the same on a node with OSDs that is back from its reboot: its noout has ended.
	backOut = "100 on pve3, 101 on pve2, 102 on pve3, pve1 maintenance, pve1 new, pve1 out"
	// halfOut is the same with packages that dpkg has not finished with.
	halfOut = "100 on pve3, 101 on pve2, 102 on pve3, pve1 half upgraded, pve1 maintenance, pve1 out"
	// upgradedOut is the same with its packages upgraded.
	upgradedOut = "100 on pve3, 101 on pve2, 102 on pve3, pve1 maintenance, pve1 new, pve1 out"
)

// fills puts a machine on a node that leaves no room for others.
func fills(node, id, mebibytes string) lab.Fault {
	return lab.Fault{Kind: "guests", Target: node, Value: id + " running=1 memory=" + mebibytes}
}

// viaPve2 leaves one guest, which goes to pve2: the node through which pve1 is drained.
func viaPve2(s *shape) { s.guests = s.guests[:1] }

// inOrder has vm 100 stop before ct 102 begins to.
func inOrder(s *shape) { s.guests[2].Options = map[string]string{"startup": "order=1"} }

func isStopped(id int) func(*mix) bool {
	return func(m *mix) bool { return len(m.w.lab.Guests().Where(id)) == 0 }
}

func isShuttingDown(node string, id int) func(*mix) bool {
	return func(m *mix) bool {
		tasks, _ := m.w.lab.Machine(node).FS.ReadFile("/var/log/pve/tasks/active")
		return strings.Contains(string(tasks), fmt.Sprintf(":qmshutdown:%d:", id))
	}
}

// backupOf locks a guest of pve1 for some time, once the drain has begun.
func backupOf(id int, takes time.Duration) trouble {
	return when(isOut("pve1"), func(m *mix) {
		m.fault(lab.Fault{Kind: "guest-lock", Target: "pve1", Value: fmt.Sprintf("%d:backup", id)})
		m.later(takes, func() { m.w.must("pve1", fmt.Sprintf("qm unlock %d", id)) })
	})
}

// guestFaults are those of guests and of their ways.
var guestFaults = []single{
	{name: "nothing goes wrong", shape: three(both), stands: bothNew, never: []string{"failed"}},
	{name: "nothing goes wrong with Ceph", shape: three(both, withCeph), stands: bothNew, never: []string{"failed"}},
	{name: "nothing goes wrong with two nodes and an arbiter", shape: three(two), stands: bothNew, never: []string{"failed"}},
	{
		name: "the migration of one guest fails once", shape: three(),
		what: strikes(lab.Fault{Kind: "fail", Value: "255:ERROR: migration aborted", Phase: "migrate:transfer:100"}),
		says: []string{"vm 100 (guest100) could not be migrated, trying again", "migration aborted"}, stands: upgraded,
	},
	{
		name: "the migration of one guest fails again and again", shape: three(both),
		what: strikes(lab.Fault{Kind: "fail", Value: "255:ERROR: migration aborted", Phase: "migrate:transfer:100", Every: true}),
		code: partly, says: []string{"migrate vm 100 (guest100) to pve3", "migration aborted", "vm 100 (guest100) runs on pve1 as before", "pve1 failed", "pxrun resume"},
		stands: asBefore,
	},
	{
		name: "the HA manager takes the request, and nothing happens", shape: three(),
		what: strikes(lab.Fault{Kind: "ha-ignore", Value: "node-maintenance"}),
		code: partly, says: []string{"enable maintenance mode on pve1", "the HA master accepted the command but has not acted", "journalctl -u pve-ha-crm", "pxrun resume"},
		stands: asBefore,
	},
	{
		name: "the HA manager takes the request, and its guest does not move", shape: three(),
		what: strikes(lab.Fault{Kind: "fail", Value: "255:ERROR: migration aborted", Phase: "migrate:transfer:101", Every: true}),
		code: partly, says: []string{"vm 101 (guest101)", "pve1", "pxrun resume"},
		stands: putBack,
	},
	{
		name: "a guest moves though its task failed", shape: three(),
		what:   strikes(lab.Fault{Kind: "fail", Value: "255:ERROR: command failed", Phase: "migrate:moved:100"}),
		stands: upgraded, never: []string{"trying again"},
	},
	{
		name: "an HA guest moves though its task failed", shape: three(),
		what:   strikes(lab.Fault{Kind: "fail", Value: "255:ERROR: command failed", Phase: "migrate:moved:101"}),
		stands: upgraded,
	},
	{
		name: "a target fills up", shape: three(),
		what: when(isOut("pve1"), func(m *mix) { m.fault(fills("pve3", "300", "32000")) }),
		code: partly, says: []string{"vm 100 (guest100)", "pve3", "needs 256 MiB more", "pve1 failed", "pxrun resume"}, stands: asBefore,
	},
	{
		name: "all targets fill up", shape: three(),
		what: when(isOut("pve1"), func(m *mix) {
			m.fault(fills("pve3", "300", "32000"))
			m.fault(fills("pve2", "301", "30500"))
		}),
		code: partly, says: []string{"vm 100 (guest100)", "pve1 failed", "pxrun resume"}, stands: asBefore,
	},
	{
		name: "a guest dies after its node was given back", shape: three(both, mayStop(100)),
		incident: "crash:pve1:vm100",
		what:     when(isOut("pve2"), func(m *mix) { m.fault(lab.Fault{Kind: "guest-crash", Target: "pve1", Value: "100"}) }),
		code:     partly, says: []string{"vm 100 (guest100) crashed", "installed on pve1: "}, stands: "100 on pve3, 103 on pve3, pve1 new",
	},
	{
		name: "a person stops a guest after its node was given back", shape: three(both, mayStop(100)),
		what:  mended(when(isOut("pve2"), func(m *mix) { m.w.must("pve1", "qm shutdown 100") }), func(m *mix) { m.w.must("pve1", "qm start 100") }),
		never: []string{"start vm 100"}, stands: "100 stopped, pve1 new, pve2 new",
	},
	{
		name: "a person starts a guest on the node that installs", shape: three(),
		what: when(installs("pve1"), func(m *mix) {
			m.w.must("pve1", "qm create 300 --memory 512 --scsi0 san:1 --start 1")
		}),
		says: []string{"draining it again", "vm 300 (VM 300): pve1 → "}, stands: "pve1 new",
	},
	{
		name: "a guest dies that the run has nothing to do with", shape: three(mayStop(103)),
		what: when(isOut("pve1"), func(m *mix) { m.fault(lab.Fault{Kind: "guest-crash", Target: "pve2", Value: "103"}) }),
		says: []string{"vm 103 (guest103) crashed"},
		code: partly, stands: "100 on pve3",
	},
	{
		name: "a node dies while guests come home from it", shape: three(),
		incident: "boot:pve3",
		what:     strikes(lab.Fault{Kind: "power-off", Target: "pve3", Phase: "migrate:transfer:100"}),
		code:     partly, says: []string{"vm 100 (guest100)", "the cluster has not seen pve3", "next: bring pve3 back", "pxrun resume"}, stands: "100 stopped, 102 stopped, pve1 new, pve1 out, pve3 down",
		knows: "pve1/drain/ct:102 pve1/drain/vm:100 pve1/ledger",
	},
	{
		name: "the node through which the cluster is read dies while guests come home from it", shape: three(noHA, viaPve2),
		incident: "boot:pve2",
		what:     when(isDown("pve1"), func(m *mix) { m.fault(lab.Fault{Kind: "power-off", Target: "pve2", Phase: "migrate:transfer:100"}) }),
		code:     partly, says: []string{"the cluster has not seen pve2"}, never: []string{"did not finish within"},
		stands: "100 stopped, pve1 new, pve1 out, pve2 down", knows: "pve1/drain/vm:100 pve1/ledger",
	},
	{
		name: "the node through which the cluster is read dies while guests move to another", shape: three(noHA, with("parallel=1"), mayStop(103)),
		what: trouble{begin: func(m *mix, _ *rand.Rand) {
			m.fault(lab.Fault{Kind: "slow", Target: "pve1", Value: "20s", Phase: "migrate:transfer:100"})
			when(hasHit, func(m *mix) { m.fault(lab.Fault{Kind: "power-off", Target: "pve2"}) }).begin(m, nil)
		}},
		code: partly, says: []string{"- vm 100 (guest100): pve1 → pve3, live", "pve2 is offline"},
		stands: "100 on pve3, 103 stopped, pve2 down",
	},
	{
		name: "a migration has died and left its lock", shape: three(),
		what: mended(when(isOut("pve1"), func(m *mix) { m.fault(lab.Fault{Kind: "guest-lock", Target: "pve1", Value: "100:migrate"}) }),
			func(m *mix) { m.w.on("pve1", "qm unlock 100") }),
		code: partly, says: []string{"no migration is running", "on pve1: qm unlock 100"}, never: []string{"timed out"},
		stands: "pve1 out", knows: "pve1/drain/vm:100 pve1/ledger",
	},
	{
		name: "a target dies while guests move to it", shape: three(),
		what: trouble{begin: func(m *mix, _ *rand.Rand) {
			m.fault(lab.Fault{Kind: "slow", Target: "pve1", Value: "20s", Phase: "migrate:transfer:100"})
			when(hasHit, func(m *mix) { m.fault(lab.Fault{Kind: "power-off", Target: "pve3"}) }).begin(m, nil)
		}, mend: func(m *mix) { m.w.must("pve3", "pct unlock 102") }}, // as the message says: pxrun takes no lock away
		code: partly, says: []string{"migrate vm 100 (guest100) to pve3", "saw: pve3 is offline", "pct unlock 102 on pve3", "could not be reverted: ", "ct 102", "pve1 failed", "pxrun resume"}, stands: "102 stopped, pve1 out, pve3 down",
		knows: "pve1/drain/ct:102 pve1/ledger",
	},
	{
		name: "a guest cannot be brought home", shape: three(withCeph),
		what: when(isDown("pve1"), func(m *mix) {
			m.fault(lab.Fault{Kind: "fail", Value: "255:ERROR: migration aborted", Phase: "migrate:transfer:100", Every: true})
		}),
		code: partly, says: []string{"migrate vm 100 (guest100) back from pve3", "migration aborted", "pve1 failed", "pxrun resume"},
		stands: "100 on pve3, pve1 new, pve1 out", knows: "pve1/drain/vm:100 pve1/ledger",
	},
	{
		name: "a guest cannot be started again", shape: three(withCeph, with(`guests={"100"="shutdown"}`, "release_within=10m"), mayStop(100)),
		what: when(isDown("pve1"), func(m *mix) {
			m.fault(lab.Fault{Kind: "fail", Value: "255:start failed: QEMU exited with code 1", Match: "^qm start 100", Every: true})
		}),
		code: partly, says: []string{"start vm 100 (guest100) again", "QEMU exited with code 1", "pve1 failed", "pxrun resume"},
		stands: "100 stopped, 102 on pve3, pve1 new, pve1 out", knows: "pve1/drain/ct:102 pve1/drain/vm:100 pve1/ledger",
	},
	{
		name: "a migration never converges, and the policy is to block", shape: three(with("move_within=3m")),
		what: strikes(lab.Fault{Kind: "guest-dirty", Value: "100"}),
		code: partly, says: []string{"vm 100 (guest100)", "on_stall", "pxrun resume"}, stands: asBefore,
	},
	{
		name: "a migration never converges, and the policy is to shut down", shape: three(with("move_within=3m", "on_stall=shutdown"), mayStop(100)),
		what:   strikes(lab.Fault{Kind: "guest-dirty", Value: "100"}),
		says:   []string{"the memory of vm 100 (guest100) changes faster than it can be copied: shutting down the VM instead"},
		stands: upgraded,
	},
	{
		name: "the HA manager's migration never converges, and the policy is to block", shape: three(with("move_within=3m")),
		what: strikes(lab.Fault{Kind: "guest-dirty", Value: "101"}),
		code: partly, says: []string{"vm 101 (guest101)", "on_stall", "pxrun resume"}, stands: putBack,
	},
	{
		name: "the HA manager's migration never converges, and the drain's time is over", shape: three(with("drain_within=25m")),
		what: strikes(lab.Fault{Kind: "guest-dirty", Value: "101"}),
		code: partly, says: []string{"25m", "pxrun resume"}, stands: putBack,
	},
	{
		name:  "the HA manager's migration never converges, and the policy is to shut down",
		shape: three(with("move_within=3m", "on_stall=shutdown"), mayStop(101)),
		what:  strikes(lab.Fault{Kind: "guest-dirty", Value: "101"}),
		says:  []string{"the memory of vm 101 (guest101) changes faster than it can be copied"}, stands: upgraded,
	},
	{
		name: "the HA manager's migration converges after 20 minutes", shape: three(),
		what:   strikes(lab.Fault{Kind: "slow", Phase: "migrate:transfer:101", Value: "20m"}),
		stands: upgraded,
	},
	{
		name: "a guest whose migration would never converge is to be shut down", shape: three(with(`guests={"100"="shutdown"}`), mayStop(100)),
		what:   strikes(lab.Fault{Kind: "guest-dirty", Value: "100"}),
		stands: upgraded,
	},
	{
		name: "a guest whose migration would never converge is to be left until the node goes down", shape: three(with(`guests={"100"="leave"}`), left(100)),
		what:   strikes(lab.Fault{Kind: "guest-dirty", Value: "100"}),
		stands: upgraded,
	},
	{
		name: "a backup begins on the node, and ends", shape: three(),
		what: when(isOut("pve1"), func(m *mix) {
			m.fault(lab.Fault{Kind: "guest-lock", Target: "pve1", Value: "100:backup"})
			_ = m.w.lab.Clock().Sleep(m.ctx, 2*time.Minute)
			m.w.must("pve1", "qm unlock 100")
		}),
		stands: upgraded,
	},
	{
		name: "a backup of a guest begins that is to be shut down, and ends", shape: three(with(`guests={"100"="shutdown"}`), mayStop(100)),
		what: when(isOut("pve1"), func(m *mix) {
			m.fault(lab.Fault{Kind: "guest-lock", Target: "pve1", Value: "100:backup"})
			_ = m.w.lab.Clock().Sleep(m.ctx, 2*time.Minute)
			m.w.must("pve1", "qm unlock 100")
		}),
		stands: upgraded,
	},
	{
		name: "a backup begins on the node, and does not end", shape: three(with("unlocked_within=5m")),
		what: when(isOut("pve1"), func(m *mix) { m.fault(lab.Fault{Kind: "guest-lock", Target: "pve1", Value: "100:backup"}) }),
		code: partly, says: []string{"vm 100 (guest100) is locked (backup)", "check: qm config 100", "pve1 failed", "pxrun resume"}, stands: asBefore,
	},
	{
		name: "a long backup ends within the time limit", shape: three(with("stop_after=4h")),
		what: backupOf(100, 50*time.Minute), stands: upgraded,
	},
	{
		name: "a long backup leaves no time for the work", shape: three(with("stop_after=50m")),
		what: backupOf(100, 49*time.Minute), code: partly, says: []string{"vm 100 (guest100) is locked (backup)"}, stands: asBefore,
	},
	{
		name: "a long backup outlasts unlocked_within", shape: three(with("stop_after=4h", "unlocked_within=30m")),
		what: backupOf(100, 50*time.Minute), code: partly, says: []string{"timed out after 30m"}, stands: asBefore,
	},
	{
		name: "an HA guest is to be shut down", shape: three(with(`guests={"101"="shutdown"}`), mayStop(101)),
		says: []string{"suspend HA for vm 101 (guest101)", "start vm 101 (guest101) again"}, stands: upgraded,
	},
	{
		name:  "a guest comes up again after its shutdown",
		shape: three(with(`guests={"100"="shutdown","102"="shutdown"}`), mayStop(100), inOrder),
		what:  when(isStopped(100), func(m *mix) { m.w.must("pve1", "qm start 100") }),
		says:  []string{"planned again"}, never: []string{"did not take effect"}, stands: upgraded,
	},
	{
		name:  "a guest is on its way to the node when the packages begin",
		shape: three(both, with(`guests={"100"="shutdown"}`), mayStop(100)),
		what: when(isShuttingDown("pve1", 100), func(m *mix) {
			m.w.must("pve2", "qm migrate 103 pve1 --online --bwlimit 20000")
		}),
		says: []string{"draining it again"}, stands: "103 on pve1, " + bothNew,
	},
	{
		name: "a guest does not shut down", shape: three(with(`guests={"100"="shutdown"}`), mayStop(100)),
		what: strikes(lab.Fault{Kind: "guest-deaf", Value: "100"}),
		code: partly, says: []string{"vm 100 (guest100)", "the guest is still running, and pxrun never forces a stop", `the policy "leave"`, "pxrun resume"}, stands: asBefore,
	},
}
