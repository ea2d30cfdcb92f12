package incident

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func lockup(seconds int, task string) string {
	return fmt.Sprintf("watchdog: BUG: soft lockup - CPU#3 stuck for %ds! [%s]", seconds, task)
}

func TestAnOldFaultExcusesOnlyTheSameFault(t *testing.T) {
	const kernel, backup = "kernel:pve1", "backup:pve1:100"
	kvm := lockup(26, "kvm:2211")
	oops := twice(nullPointer, "RIP: 0010:nfs_lookup+0x1/0x2")
	backupFails := func(why string) func(*world) { return func(w *world) { w.pve1.backupFails(99, 100, why) } }
	failedElsewhere := func(w *world) { w.pve2.backupFails(-9e5, 100, "job failed with err -5") }
	succeeded := func(w *world) { w.pve1.backupLog(-900, "INFO: Finished Backup of VM 100 (00:00:05)") }
	paused := func(why string) func(*world) { return func(w *world) { w.report.GuestList[0].Status = why } }
	unsent := func(w *world) { w.pve2.replicationFails(-9, "pve1", "send @__replicate_101-0_17__ to pve1: no space") }
	tell(t, []story{
		{name: "lockups, then an oops", want: kernel, before: twice(kvm), after: logs(99, nullPointer)},
		{name: "lockups, then one more", before: twice(kvm), after: logs(99, lockup(22, "kvm:7"))},
		{name: "a lockup of another task", want: kernel, before: twice(kvm), after: logs(99, lockup(22, "z_wr_iss:7"))},
		{name: "one long lockup", want: kernel, before: inOrder(logs(-99, kvm), logs(-71, lockup(52, "kvm:2211"))), after: logs(99, kvm)},
		{name: "another node", want: "kernel:pve2", before: twice(kvm), after: func(w *world) { w.pve2.kernel(99, kvm) }},
		{name: "the same function", before: oops, after: logs(99, nullPointer, "RIP: 0010:nfs_lookup+0x5/0x9")},
		{name: "another function", want: kernel, before: oops, after: logs(99, nullPointer, "RIP: 0010:blk_flush+0x1/0x2")},
		{
			name: "exits, then a core dump", want: "daemon:pve1:corosync",
			before: inOrder(unitFails(-99, "corosync.service", "exit-code"), unitFails(-9, "corosync.service", "exit-code")),
			after:  unitFails(99, "corosync.service", "core-dump"),
		},
		{name: "no memory, then a crash", want: "crash:pve1:vm100", after: vmDies, before: func(w *world) {
			for _, at := range []int{-900, -90} {
				w.pve1.fails(at, "100.scope", "oom-kill")
				w.pve1.cleanup(at+1, 100)
			}
		}},
		{
			name: "another disk of the array", want: "raid:pve1:md0",
			before: twice("md/raid1:md0: Disk failure on sda1, disabling device."),
			after:  logs(99, "md/raid1:md0: Disk failure on sdb1, disabling device."),
		},
		{name: "another pause", want: "paused:pve1:vm100", before: paused("io-error"), after: paused("internal-error")},
		{name: "another start error", want: "start:pve1:vm300", before: runs(-99, "qmstart:300", "timeout"), after: runs(99, "qmstart:300", "failed")},
		{name: "the same backup error", before: failedElsewhere, after: backupFails("job failed with err -5")},
		{name: "another backup error", want: backup, before: failedElsewhere, after: backupFails("job failed with err -28")},
		{name: "a success in between", want: backup, before: inOrder(failedElsewhere, succeeded), after: backupFails("job failed with err -5")},
		{
			name: "a stale log explains no new job", want: "backup:pve1",
			before: func(w *world) { w.pve1.backupFails(-9e5, 101, "no space") }, after: runs(99, "vzdump:", jobErrors),
		},
		{
			name: "another backup storage", want: "backup:pve1",
			before: runs(-99, "vzdump:", "could not activate storage 'pbs1'"), after: runs(99, "vzdump:", "could not activate storage 'pbs2'"),
		},
		{name: "the replication has turned around", before: unsent, after: func(w *world) {
			w.pve1.replicationFails(900, "pve2", "send @__replicate_101-0_42__ to pve2: no space")
		}},
		{name: "another replication error", want: "replication:pve2:101", before: unsent, after: func(w *world) {
			w.pve2.replicationFails(900, "pve1", "invalid backup stream")
		}},
	})
}

func TestTheFaultsOfARolledBackUpdateExcuseNothing(t *testing.T) {
	kvm := lockup(26, "kvm:2211")
	// had installs a version and downgrades it again, at two of the node's local times.
	had := func(from, until string) func(*world) {
		return func(w *world) {
			w.pve1.text["i_packages"] += "2026-03-01 " + from + " upgrade lxc-pve:amd64 6.0.4-1 6.0.5-1\n" +
				"2026-03-01 " + until + " upgrade lxc-pve:amd64 6.0.5-1 6.0.4-1\n"
		}
	}
	during := had("00:10:00", "02:50:00")
	dies := func(first int) func(*world) {
		return func(w *world) {
			for i := range 4 {
				w.pve1.lives(first+100*i, 30)
			}
		}
	}
	backupFails := func(at int) func(*world) {
		return func(w *world) { w.pve1.backupFails(at, 100, "job failed with err -5") }
	}
	tell(t, []story{
		{name: "lockups", want: "kernel:pve1", before: inOrder(twice(kvm), during), after: logs(99, kvm)},
		{name: "lockups before the update", before: inOrder(twice(kvm), had("02:50:00", "02:55:00")), after: logs(99, kvm)},
		{name: "lockups after the rollback", before: inOrder(twice(kvm), had("00:10:00", "00:20:00")), after: logs(99, kvm)},
		{name: "a backup", want: "backup:pve1:100", before: inOrder(backupFails(-900), during), after: backupFails(99)},
		{name: "a container that always dies", before: dies(-2000), after: dies(100)},
	})
	found, err := find(inOrder(dies(-2000), during), dies(100))
	require.NoError(t, err)
	require.NotEmpty(t, found, "the container had died only with the update")
}

func findSince(t *testing.T, stored string, events func(*world)) []Incident {
	t.Helper()
	var mark Baseline
	require.NoError(t, json.Unmarshal([]byte(stored), &mark))
	w := newWorld()
	events(w)
	now := w.read(3600)
	return Find(mark.Follow(now), now, Run{})
}

func TestStoredMarkWithoutFaults(t *testing.T) {
	const stored = `{"nodes":{"pve1":{"at":"2026-03-01T02:00:00Z","boot":"0pve1"}},"known":["backup:100","crash:vm100","kernel:pve1"]}`
	kvm := lockup(26, "kvm:2211")
	for name, c := range map[string]struct {
		events    func(*world)
		incidents int
	}{
		"the journal shows the old fault": {inOrder(twice(kvm), logs(99, kvm)), 0},
		"it shows another fault":          {inOrder(twice(kvm), logs(99, nullPointer)), 1},
		"it shows nothing any more":       {logs(99, nullPointer), 1},
		"an old storage error":            {inOrder(twice(readError("sda")), logs(99, readError("sda"))), 0},
		"an error at every boot":          {inOrder(loggedAtLastBoot(readError("sda")), reboots, logs(163, readError("sda"))), 0},
		"a known guest":                   {vmDies, 0},
		"a known backup":                  {func(w *world) { w.pve1.backupFails(99, 100, "no space") }, 0},
	} {
		require.Len(t, findSince(t, stored, c.events), c.incidents, name)
	}
}

func TestStoredFaultsAndDevices(t *testing.T) {
	const stored = `{"nodes":{"pve1":{"at":"2026-03-01T02:00:00Z","boot":"0pve1",
		"devices":{"0pve1":{"sda":{"id":"naa.1","use":"fixed"},"sdc":{"use":"removable"}}}}},
		"faults":{"kernel:pve1":["06889265eaf8"],"storage_error:pve1:naa.1":["f5f12cef648a"],
		"at-boot:storage_error:pve1:sdb":["f5f12cef648a"],"start:vm300":["fae791087d5d"]}}`
	require.Empty(t, findSince(t, stored, inOrder(
		logs(90, lockup(26, "kvm:1"), readError("sda"), readError("sdc")),
		reboots,
		logs(163, readError("sdb")),
		runs(200, "qmstart:300", "start of 300 failed: code 1"),
	)))
}
