package provision

import (
	"fmt"
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/canned"
)

// drillAnswer is what the nodes tell a drill beside their memory.
func drillAnswer(lines string) canned.Fact {
	return canned.Says(`echo "claim`, "MemAvailable: 4194304 kB\n"+lines)
}

// drillable has space for a copy of VM 200 on thin and dir of pve1.
var drillable = canned.All(idle, backedUp, drillAnswer(""), canned.Read("rrd", emptyRow("thin")+emptyRow("dir")))

func emptyRow(storage string) string {
	return fmt.Sprintf("pve-storage-9.0/pve1/%s:%d:%d:0\n", storage, canned.Now, int64(100)<<30)
}

func TestARestoreDrillIsRefused(t *testing.T) {
	disk := archivedDisk("thin", "1G")
	unlimited := archived(200, "rootfs: thin:subvol-200-disk-0,size=0T")
	canned.Table{
		"not with a backup and space": {Plans: "as vm 900000200 on pve1"},
		"the guest's own ID":          {Args: "id = 200", Invalid: "own ID"},
		"two nodes":                   {Args: `node = ["pve1", "pve2"]`, Invalid: "exactly one node"},
		"a node that is off": {
			Args:    `node = "pve2"`,
			Given:   canned.Off("pve2"),
			Refused: "not a quorate member",
		},
		"a cluster that cannot be read": {
			Given:   canned.Unread("rrd"),
			Refused: "a readable /etc/pve",
		},
		"a damaged record": {Given: drillAnswer("copy x"), Broken: "unexpected line"},
		"no storage for backups": {
			Args:    `from = "thin"`,
			Refused: "no backup storage thin is enabled",
		},
		"no list of backups": {
			Given:   canned.Fails(`pbs/content`, "timeout"),
			Refused: "cannot be listed",
		},
		"no backup": {Given: stored("pbs"), Refused: "the guest has no backup on pbs"},
		"a backup on another node only": {
			Args: `node = "pve2"; from = "dump"`,
			Given: canned.All(
				moreStorage("\ndir: dump\n\tpath /dump\n\tcontent backup"),
				canned.Says(`pve1/storage/dump/content`, "["+backupEntry(200, 1)+"]"),
			),
			Refused: "the guest has no backup on dump",
		},
		"not the named backup": {
			Args:    `backup = "pbs:other"`,
			Refused: "the guest has no backup pbs:other",
		},
		"a damaged backup": {
			Given:   canned.Fails(`extractconfig`, "bad chunk"),
			Refused: "cannot be read.*create a new backup",
		},
		"an old backup":            {Args: `newest_within = "23h"`, Refused: "no older than 23h"},
		"not a recent one":         {Args: `newest_within = "24h"`, Plans: "restore guest 200"},
		"a template":               {Given: archived(200, "template: 1", disk), Refused: "backup of a template"},
		"no disk":                  {Given: archived(200, "name: web"), Refused: "contains no disk"},
		"no agent for the command": {Args: `command = ["true"]`, Refused: "has no guest agent"},
		"an ID in use": {
			Given:   drillAnswer("claim /etc/pve/user.cfg"),
			Refused: "is in use: see /etc/pve/user.cfg",
		},
		"not by its own leftover": {
			Given: drillAnswer("claim /etc/pve/.vmlist\ncopy 200 900000200 thin"),
			Plans: "first_removes",
		},
		"too little memory": {
			Given:   archived(200, "memory: 8192", disk),
			Refused: "4 GiB of memory available",
		},
		"no space to spare": {
			Given:   archived(200, archivedDisk("thin", "96G")),
			Refused: "thin on pve1 has 100 GiB",
		},
		"an inactive storage": {Args: `storage = "ceph"`, Refused: "ceph on pve1 is not active"},
		"no such storage":     {Args: `storage = "nope"`, Refused: "no storage nope is enabled"},
		"a volume without a limit": {
			Given:   unlimited,
			Refused: "without a size limit needs ZFS or a directory",
		},
		"not in a directory": {
			Args:  "bwlimit = 1024",
			Given: canned.All(unlimited, moreStorage("\ndir: dir\n\tpath /dir\n\tcontent rootdir")),
			Plans: "disks:4 KiB",
			Warns: "does not state the size of rootfs.*bwlimit has no effect",
		},
	}.Run(t, restoreDrill(), "guest = 200", drillable)
}

func TestOnlyAnIsolatedCopyStartsAndEachIsRemoved(t *testing.T) {
	const outcome, starts, removes = `exec cat "\$1"`, "status/start", "destroy"
	const startsAndRemoves = starts + ".*" + removes
	withAgent := archived(200, "agent: 1", archivedDisk("thin", "1G"))
	sound := canned.All(
		canned.Says(outcome, "scsi0: thin:vm-900000200-disk-0\n"),
		canned.Says(`status/current`, `{"status":"running"}`),
	)
	canned.Table{
		"all is well": {Does: "link_down=1.*--onboot 0.*" + startsAndRemoves},
		"it has a network": {
			Given: canned.Says(outcome, webNetwork),
			Fails: "not isolated: it has net0",
			Does:  removes,
			Never: starts,
		},
		"it has the original's disk": {
			Given: canned.Says(outcome, "scsi0: thin:vm-200-disk-0"),
			Fails: "not isolated: it has scsi0",
			Never: starts,
		},
		"the space has gone": {
			Then:  canned.Says(`thin/status`, `{"total":9,"avail":1}`),
			Fails: "thin on pve1 has",
			Never: "systemd-run",
		},
		"the restore fails": {
			Given: canned.Fails(outcome, "bad chunk"),
			Fails: "failed: bad chunk",
			Does:  removes,
			Never: starts,
		},
		"it takes too long": {
			Args:  `restore_within = "5s"`,
			Given: canned.Exits(outcome, drillBusy, "", ""),
			Fails: "is restored",
			Does:  removes,
			Never: starts,
		},
		"the start fails": {
			Given: canned.Fails(starts, "broken"),
			Fails: "broken",
			Does:  startsAndRemoves,
		},
		"QEMU has paused it": {
			Given: canned.Says(`status/current`, `{"status":"running","qmpstatus":"io-error"}`),
			Fails: "did not keep running",
			Does:  startsAndRemoves,
		},
		"its agent is silent": {
			Given: canned.All(withAgent, canned.Fails(`agent/ping`, "timeout")),
			Fails: "the guest agent of the copy",
			Does:  startsAndRemoves,
		},
		"the command fails": {
			Args:  `command = ["false"]`,
			Given: canned.All(archived(200, "rootfs: thin:vm-200-disk-0,size=1G"), canned.Fails(`false$`, "")),
			Fails: "exit 1",
			Does:  startsAndRemoves,
		},
		"it stops before its agent answers": {
			Given: canned.All(withAgent, canned.Says(`status/current`, `{"status":"stopped"}`)),
			Fails: "^the copy did not keep running",
		},
		"the removal fails": {
			Given: canned.Fails(removes, "busy"),
			Fails: "the copy 900000200 may still exist",
		},
	}.Run(t, restoreDrill(), "guest = 200", drillable, sound)
}
