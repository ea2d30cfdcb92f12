package incident

import (
	"errors"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/stretchr/testify/require"
)

type story struct {
	name, want    string
	before, after func(*world)
}

func tell(t *testing.T, stories []story) {
	t.Helper()
	for _, s := range stories {
		t.Run(s.name, func(t *testing.T) {
			found, err := find(s.before, s.after)
			require.NoError(t, err)
			require.Equal(t, s.want, strings.Join(lists.Map(found, func(i Incident) string { return strings.Split(i.Name, "@")[0] }), " "))
			for _, i := range found {
				require.NoError(t, checks.Validate(i.Problem().Name()))
				require.True(t, i.AcceptedBy([]string{i.Name}))
			}
		})
	}
}

func TestBoots(t *testing.T) {
	tell(t, []story{
		{name: "by pxrun", after: func(w *world) { w.pve1.rebootByPxrun(100); w.pve1.task(101, "qmshutdown:100", "OK") }},
		{name: "a fence", want: "boot:pve2", after: func(w *world) { w.pve2.boot(200) }},
		{name: "a reset after pxrun's", want: "boot:pve1", after: func(w *world) { w.pve1.rebootByPxrun(100); w.pve1.boot(400) }},
		{name: "a reset before pxrun's", want: "boot:pve1", after: func(w *world) { w.pve1.boot(70); w.pve1.rebootByPxrun(400) }},
		{name: "without a journal", want: "boot:pve2", after: func(w *world) { w.pve2.BootID = "other" }},
		{name: "of an empty node, in good order", after: func(w *world) { w.pve1.shutdown(100); w.pve1.boot(160) }},
		{name: "under guests", want: "boot:pve2", after: func(w *world) {
			w.pve2.shutdown(100)
			w.pve2.task(101, "qmshutdown:101", "OK")
			w.pve2.boot(160)
		}},
		{name: "off for its soak", want: "boot:pve1", after: func(w *world) { w.run = Run{}; w.pve1.shutdown(9); w.pve1.boot(3500) }},
		{name: "before the mark", before: func(w *world) { w.pve1.boot(-20); w.pve1.boot(-9) }, after: func(*world) {}},
	})
}

const tapOfDeadVM = "tap100i0 (unregistering): left allmulticast mode"

func TestEndsOfGuests(t *testing.T) {
	const crash = "crash:pve1:vm100"
	tell(t, []story{
		{name: "killed", want: crash, after: func(w *world) { w.pve1.cleanup(100, 100) }},
		{name: "healed by HA", want: crash, after: func(w *world) { w.pve1.cleanup(100, 100); w.pve1.task(99, "qmstart:100", "OK") }},
		{name: "powered off inside", after: vmEndsWith(afterPoweroff)},
		{name: "terminated", after: vmEndsWith(afterSignal)},
		{name: "no witness", after: vmEndsWith(notRecorded)},
		{name: "only its NIC tells", want: crash, after: inOrder(logs(98, tapOfDeadVM), vmEndsWith(notRecorded))},
		{name: "only its NIC on Open vSwitch tells", want: crash, after: inOrder(
			logs(98, "tap100i0 (unregistering): left promiscuous mode"), vmEndsWith(notRecorded),
		)},
		{name: "only its scope tells", want: crash, after: inOrder(unitFails(98, "100.scope", "oom-kill"), vmEndsWith(notRecorded))},
		{name: "an old trace of its NIC", after: inOrder(logs(10, tapOfDeadVM), vmEndsWith(afterPoweroff))},
		{name: "a fatal error, at which QEMU unplugs its NIC", want: crash, after: inOrder(logs(98, "tap100i0: left allmulticast mode"), vmDies)},
		{name: "killed while another powers off", want: crash, after: func(w *world) {
			w.pve1.kernel(98, tapOfDeadVM)
			w.pve1.vmEnds(99, 102, afterPoweroff)
			w.pve1.cleanup(100, 100)
		}},
		{name: "killed after it has come back", want: crash, after: func(w *world) {
			w.pve1.task(90, "qmigrate:100", "OK")
			w.pve1.cleanup(110, 100)
		}},
		{name: "stopped", after: func(w *world) { w.pve1.task(95, "qmstop:100", "OK"); w.pve1.cleanup(101, 100) }},
		{name: "stopped, started, crashed", want: crash, after: func(w *world) {
			w.pve1.task(80, "qmshutdown:100", "OK")
			w.pve1.task(90, "qmstart:100", "OK")
			w.pve1.cleanup(101, 100)
		}},
		{name: "being stopped", after: func(w *world) { w.pve1.task(95, "qmstop:100", ""); w.pve1.cleanup(200, 100) }},
		{name: "another was stopped", want: crash, after: func(w *world) { w.pve1.task(95, "qmstop:102", "OK"); w.pve1.cleanup(101, 100) }},
		{name: "killed right after a restart", want: crash, after: func(w *world) {
			w.pve1.task(95, "qmreboot:100", "OK")
			w.pve1.cleanup(101, 100)
			w.pve1.cleanup(110, 100)
		}},
		{name: "killed in a migration", want: crash, after: func(w *world) {
			w.pve1.task(95, "qmigrate:100", "migration problems")
			w.pve1.cleanup(99, 100)
		}},
		{name: "killed in a backup", want: crash, after: func(w *world) { w.pve1.task(95, "vzdump:", ""); w.pve1.cleanup(99, 100) }},
		{name: "a stopped VM is backed up", after: func(w *world) { w.pve1.task(95, "vzdump:", ""); w.pve1.cleanup(99, 300) }},
		{name: "a stopped VM in a failed backup", want: "backup:pve1", after: inOrder(
			runs(98, "vzdump:", "could not activate storage"), func(w *world) { w.pve1.cleanup(99, 300) },
		)},
		{name: "a container is killed", want: "crash:pve1:ct200", after: func(w *world) { w.pve1.fails(99, "pve-container@200.service", "signal") }},
		{name: "a container is stopped", after: func(w *world) {
			w.pve1.task(98, "vzstop:200", "OK")
			w.pve1.fails(99, "pve-container@200.service", "exit-code")
		}},
	})
}

func TestOnlyTheGuestsOfARestartedNodeAreLeftDown(t *testing.T) {
	w := newWorld()
	mark := w.read(0).Baseline()
	w.pve1.boot(200)
	w.pve1.text["i_running"], w.pve2.text["i_running"] = "", ""
	now := w.read(3600)
	require.Equal(t, []string{"pve1: vm 100 (db) was running before, but is not running now"}, now.LeftDown(mark, Find(mark, now, w.run)))
	w.pve1.text["i_running"] = "vm:100"
	require.Empty(t, w.read(3600).LeftDown(mark, Find(mark, now, w.run)))
}

func TestQuietEndsOfContainers(t *testing.T) {
	const crash = "crash:pve1:ct200"
	twice := func(w *world) { w.pve1.lives(100, 60); w.pve1.lives(170, 60) }
	third := func(explanation func(*world)) func(*world) {
		return func(w *world) { twice(w); w.pve1.lives(300, 4); explanation(w) }
	}
	tell(t, []story{
		{name: "powered off", after: func(w *world) { w.pve1.lives(100, 60) }},
		{name: "dead at once: the verdict starts it again", after: func(w *world) { w.pve1.lives(100, 4) }},
		{name: "twice", after: twice},
		{name: "again and again", want: crash, after: third(func(*world) {})},
		{name: "on an old node", after: func(w *world) { w.pve2.lives(60, 4); w.pve2.lives(80, 4); w.pve2.lives(100, 4) }},
		{name: "stopped by a task", after: third(func(w *world) { w.pve1.task(303, "vzstop:200", "OK") })},
		{name: "shut down by a backup", after: third(inOrder(runs(303, "vzdump:200", "OK"), stoppedForBackup))},
		{name: "backed up while it ran", want: crash, after: third(runs(303, "vzdump:200", "OK"))},
		{name: "rebooted", after: third(func(w *world) { w.pve1.container(305, unitStarted) })},
		{name: "rebooted as its start ends", after: func(w *world) { twice(w); w.pve1.lives(300, 1); w.pve1.container(302, unitStarted) }},
		{name: "another is backed up", want: crash, after: third(inOrder(runs(303, "vzdump:100", "OK"), stoppedForBackup))},
		{name: "a short job", before: func(w *world) { w.pve1.text["i_running"] = "" }, after: third(func(*world) {})},
	})
}

func TestStatesOfGuests(t *testing.T) {
	status := func(s string) func(*world) { return func(w *world) { w.report.GuestList[0].Status = s } }
	const exited = "start failed: QEMU exited with code 1"
	const tooOld = "Installed QEMU version '10.1' is too old to run machine type 'pc-q35-11.0+pve0'"
	tell(t, []story{
		{name: "paused by an error", want: "paused:pve1:vm100", after: status("io-error")},
		{name: "paused by a person", after: status("paused")},
		{name: "paused before", before: status("io-error"), after: status("io-error")},
		{name: "a failed start", want: "start:pve2:ct200", after: func(w *world) { w.pve2.task(99, "vzstart:200", "startup for container '200' failed") }},
		{name: "sent to an older node", after: func(w *world) {
			w.pve1.task(98, "qmigrate:100", "migration aborted")
			w.pve2.task(99, "qmstart:100", tooOld)
		}},
		{name: "started on an older node", want: "start:pve2:vm100", after: func(w *world) {
			w.pve1.task(60, "qmigrate:100", "OK")
			w.pve1.task(98, "qmigrate:101", "OK")
			w.pve2.task(99, "qmstart:100", tooOld)
		}},
		{name: "started twice", after: func(w *world) { w.pve1.task(99, "qmstart:100", "VM 100 already running") }},
		{name: "started with warnings", after: func(w *world) { w.pve1.task(99, "qmstart:100", "WARNINGS: 1") }},
		{name: "a new VM fails on the upgraded node", want: "start:pve1:vm300", after: func(w *world) { w.pve1.task(99, "qmstart:300", exited) }},
		{name: "a new VM fails elsewhere", after: func(w *world) { w.pve2.task(99, "qmstart:300", exited) }},
		{name: "a new VM is too large", after: func(w *world) { w.pve1.task(99, "qmstart:300", "MAX 4 vcpus allowed per VM") }},
		{name: "a new VM lacks its ISO", after: func(w *world) { w.pve1.task(99, "qmstart:300", "volume 'local:iso/a.iso' does not exist") }},
		{
			name:   "it did not start before",
			before: func(w *world) { w.pve2.task(-1e6, "qmstart:300", exited) },
			after:  func(w *world) { w.pve1.task(99, "qmstart:300", exited) },
		},
		{name: "an agent is silent after the move", want: "agent:pve1:vm101", after: (*world).moveWeb},
		{name: "it answers", after: func(w *world) { w.moveWeb(); w.pve1.text["i_agents"] = "vm101\n" }},
		{name: "it never did", before: func(w *world) { w.pve2.text["i_agents"] = "" }, after: (*world).moveWeb},
		{name: "it has not moved", after: func(w *world) { w.pve2.text["i_agents"] = "" }},
		{name: "it is backed up", after: func(w *world) { w.moveWeb(); w.report.GuestList[1].Lock = "backup" }},
	})
}

func TestFaultsOfNodes(t *testing.T) {
	kernel := func(text string) func(*world) { return func(w *world) { w.pve1.kernel(300, text) } }
	unit := func(name, result string) func(*world) { return func(w *world) { w.pve1.fails(300, name, result) } }
	const hang = "e1000e 0000:00:1f.6 eno1: Detected Hardware Unit Hang:\n  TDH <1>"
	tell(t, []story{
		{name: "a daemon", want: "daemon:pve1:pvestatd", after: unit("pvestatd.service", "signal")},
		{name: "an OSD", want: "daemon:pve1:ceph-osd-3", after: unit("ceph-osd@3.service", "core-dump")},
		{name: "a daemon exits", want: "daemon:pve1:corosync", after: unit("corosync.service", "exit-code")},
		{name: "a timer's job", after: unit("pve-daily-update.service", "exit-code")},
		{name: "a first try at boot", after: func(w *world) { w.pve1.rebootByPxrun(230); unit("ceph-osd@3.service", "exit-code")(w) }},
		{name: "killed by the shutdown", after: func(w *world) { w.pve1.shutdown(290); unit("lxcfs.service", "signal")(w) }},
		{name: "a NIC in the shutdown", want: "nic:pve1:eno1", after: func(w *world) { w.pve1.shutdown(290); kernel(hang)(w) }},
		{name: "a segfault in the shutdown", want: "daemon:pve1:corosync", after: func(w *world) {
			w.pve1.shutdown(290)
			kernel("corosync[71]: segfault at 8 ip 5 sp 7 error 4 in libknet.so.1")(w)
		}},
		{name: "a path in the shutdown", after: func(w *world) {
			w.pve1.shutdown(290)
			kernel("device-mapper: multipath: 252:0: Failing path 8:16.")(w)
		}},
		{name: "a worker", want: "daemon:pve1:pvedaemon", after: kernel("pvedaemon worke[71]: segfault at 8 ip 5 sp 7 error 4 in perl")},
		{name: "a guest's program", after: kernel("traps: php[71] general protection fault ip:7f sp:7f error:0")},
		{name: "an oops", want: "kernel:pve1", after: kernel("BUG: kernel NULL pointer dereference, address: 0000000000000008")},
		{name: "a lockup", want: "kernel:pve1", after: kernel("watchdog: BUG: soft lockup - CPU#3 stuck for 26s! [kvm:1]")},
		{name: "firmware", after: kernel("[Firmware Bug]: TSC_DEADLINE disabled due to Errata")},
		{name: "a NIC", want: "nic:pve1:eno1", after: kernel(hang)},
		{name: "an older watchdog", want: "nic:pve1:enp2s0", after: kernel("NETDEV WATCHDOG: enp2s0 (r8169): transmit queue 0 timed out")},
		{name: "once before", want: "nic:pve1:eno1", before: func(w *world) { w.pve1.kernel(-9, hang) }, after: kernel(hang)},
		{name: "only before", before: func(w *world) { w.pve1.kernel(-9, hang) }, after: func(*world) {}},
		{name: "chronic", before: func(w *world) { w.pve1.kernel(-900, hang); w.pve1.kernel(-9, hang) }, after: kernel(hang)},
		{name: "a path that has healed", want: "multipath:pve1:8:16", after: kernel("device-mapper: multipath: 252:5: Failing path 8:16.")},
		{name: "silent", want: "unread:pve2", after: func(w *world) { w.pve2.Err = errors.New("no route") }},
		{name: "tolerated", after: func(w *world) { w.pve2.Err, w.run.Out = errors.New("no route"), []string{"pve2"} }},
		{name: "silent before", before: func(w *world) { w.pve2.Err = errors.New("no route") }, after: func(*world) {}},
		{name: "the journal hangs", want: "unread:pve1", after: func(w *world) { w.pve1.exit["i_kernel"] = 124 }},
		{name: "the journal has no match", after: func(w *world) { w.pve1.exit["i_kernel"] = 1 }},
		{name: "the journal fails", want: "unread:pve1", after: func(w *world) {
			w.pve1.exit["i_kernel"], w.pve1.text["i_kernel"] = 1, "Failed to open journal"
		}},
	})
}

func TestBackupsAndRedundancy(t *testing.T) {
	const ssh = "command '/usr/bin/ssh root@pve1' failed: exit code 255"
	const readOnly = "unable to open file '/etc/pve/nodes/pve1/qemu-server/100.conf.tmp.7' - Permission denied"
	broken := func(w *world) { w.pve2.backupFails(-5e5, 101, "no space") }
	lost := func(w *world) { w.degraded("zfs", "tank/sda") }
	tell(t, []story{
		{name: "a backup", want: "backup:pve1:100", before: broken, after: func(w *world) { w.pve1.backupFails(99, 100, "got timeout") }},
		{name: "no such guest", after: func(w *world) { w.pve1.task(99, "vzdump:999", "job errors") }},
		{name: "no such storage", after: func(w *world) { w.pve1.task(99, "vzdump:100", "storage 'typo' does not exist") }},
		{name: "its worker dies", want: "backup:pve1", after: runs(99, "vzdump:", "unexpected status")},
		{name: "a whole job", want: "backup:pve1", after: func(w *world) { w.pve1.task(99, "vzdump:", "could not activate storage 'pbs'") }},
		{name: "on an old node", after: func(w *world) { w.pve2.backupFails(99, 101, "got timeout") }},
		{name: "in a soak", want: "backup:pve2:101", after: func(w *world) { w.run = Run{}; w.pve2.backupFails(99, 101, "got timeout") }},
		{name: "the broken one has moved", before: broken, after: func(w *world) { w.pve1.backupFails(99, 101, "no space") }},
		{name: "it met the drain", after: func(w *world) { w.pve1.backupFails(99, 101, "VM is locked (migrate)") }},
		{name: "without quorum", want: "backup:pve1:100", after: func(w *world) { w.pve1.backupFails(99, 100, readOnly) }},
		{name: "before quorum", after: func(w *world) { w.pve1.rebootByPxrun(70); w.pve1.backupFails(140, 100, readOnly) }},
		{name: "its log is gone", want: "backup:pve1:101", after: func(w *world) {
			w.pve2.task(90, "qmigrate:101", "OK")
			w.pve1.task(99, "vzdump:101", "job errors")
		}},
		{name: "its log is gone, and it met the drain", after: func(w *world) {
			w.pve2.task(97, "qmigrate:101", "OK")
			w.pve1.task(99, "vzdump:101", "job errors")
		}},
		{name: "replication", want: "replication:pve2:101", after: func(w *world) { w.pve2.replicationFails(900, "pve1", ssh) }},
		{name: "it met the reboot", after: func(w *world) { w.pve1.rebootByPxrun(830); w.pve2.replicationFails(900, "pve1", ssh) }},
		{
			name:   "it failed before",
			before: func(w *world) { w.pve2.replicationFails(-9, "pve1", ssh) },
			after:  func(w *world) { w.pve2.replicationFails(900, "pve1", ssh) },
		},
		{name: "a second disk", want: "zfs:pve1:tank/sdb", before: lost, after: func(w *world) { w.degraded("zfs", "tank/sdb") }},
		{name: "beside a node that is away", want: "zfs:pve1:tank/sda", after: func(w *world) {
			w.run.Out = []string{"pve3"}
			w.degraded("links", "pve3")
			lost(w)
		}},
		{name: "a dead storage", want: "storage:pve1:nas", after: func(w *world) {
			w.report.Findings = []pve.Finding{{Severity: pve.Critical, Node: "pve1", Check: "storage", Subject: "nas"}}
		}},
	})
}

func TestAnIncidentSaysWhatWhenWhereAndWhichPackages(t *testing.T) {
	found, err := find(nil, func(w *world) { w.pve1.cleanup(100, 100); w.pve1.cleanup(200, 100) })
	require.NoError(t, err)
	require.Len(t, found, 1)
	require.Equal(t, "pve1: vm 100 (db) crashed: QEMU ended without a shutdown; 2 times so far ("+
		second(200).Local().Format("2006-01-02 15:04:05 MST")+"); installed on pve1: pve-qemu-kvm 10.1.2-1, bash 5.2-2", found[0].String())
	for name, accepts := range map[string]bool{
		"crash:pve1:vm100@0301T020320": true,
		"crash:pve1:vm100@0301T020140": false,
		"crash:pve1:vm100":             true,
		"crash:*:vm100":                true,
		"crash:pve1:vm10":              false,
		"crash:pve1":                   false,
	} {
		require.Equal(t, accepts, len(Open(found, []string{name})) == 0, name)
	}
}

func TestASoakBlamesOnlyTheLastUpdateBeforeTheIncident(t *testing.T) {
	found, err := find(func(w *world) {
		w.pve1.text["i_packages"] += "2026-02-28 21:00:00 install old:all <none> 1\n" +
			"2026-03-01 01:00:00 upgrade a:all 1 2\n2026-03-01 01:05:00 upgrade b:all 1 2\n"
	}, func(w *world) { w.run = Run{}; w.pve1.cleanup(30, 100) })
	require.NoError(t, err)
	require.Equal(t, []string{"a 2", "b 2"}, found[0].Packages)
}

func FuzzTraces(f *testing.F) {
	p := newWorld().pve1
	p.cleanup(9, 100)
	p.kernel(9, readError("sda"))
	f.Add(disk("sda", "ata1", "naa.1"))
	p.backupFails(9, 100, "no space")
	p.replicationFails(9, "pve2", "no space")
	for _, text := range p.text {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		w := newWorld()
		mark := w.read(0).Baseline()
		answers := map[string]frame.Answer{}
		for _, read := range reads(NodeBaseline{At: epoch}, true) {
			answers[read.Name] = frame.Answer{Text: []byte(text)}
		}
		r := Reading{nodes: []node{nodeOf(w.pve1.NodeState, frame.Of(answers))}}
		require.False(t, r.Baseline().IsZero())
		for _, i := range Find(mark, r, Run{}) {
			require.NoError(t, checks.Validate(i.Problem().Name()))
		}
	})
}
