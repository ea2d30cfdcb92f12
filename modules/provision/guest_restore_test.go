package provision

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit/canned"
)

const (
	restoreWeb = `id = 200; restore_from = "pbs"`

	verified  = `"verification":{"state":"ok"}`
	damaged   = `"verification":{"state":"failed"}`
	encrypted = `"encrypted":"ab:cd"`
)

func TestWhichBackupIsRestored(t *testing.T) {
	canned.Table{
		"the newest that is verified": {
			Plans: "vm/200/4 ",
			Warns: "newer backup from 2026-02-26 00:00 UTC, which is not verified.*failed its verification",
		},
		"the newest that is whole": {Args: "restore_newest = true", Plans: "vm/200/3 "},
		"one from before a time":   {Args: `restore_before = "2026-02-24 23:59"`, Plans: "vm/200/5 "},
		"none from before a time": {
			Args:    `restore_before = "2026-01-01"`,
			Refused: "has no backup.*from before 2026-01-01",
		},
		"no valid time": {Args: `restore_before = "yesterday"`, Invalid: "not a valid time"},
		"the approved one": {
			Given: approvedRestore("backup", "pbs:backup/vm/200/5"),
			Plans: "vm/200/5 ",
		},
		"the approved one is damaged by now": {
			Given: approvedRestore("backup", "pbs:backup/vm/200/2"),
			Plans: "vm/200/4 ",
		},
		"the one that has begun": {
			Given: canned.All(stub, restoreBegun, stored("pbs", backupEntry(200, 0), backupEntry(200, 1))),
			Plans: "wait for the unfinished restore.*vm/200/1 ",
		},
		"only that of a container": {
			Given:   stored("pbs", backupEntry(200, 1, `"subtype":"lxc"`)),
			Refused: "has no backup.*of the same guest type",
		},
		"none, and a blank guest is allowed": {
			Args:  `allow_blank = ["no-backup"]`,
			Given: stored("pbs"),
			Plans: "create vm 200",
		},
		"none for a guest that exists": {Given: web(), Plans: canned.Nothing},
	}.Run(t, vmModule(), restoreWeb, idle, backedUp, stored("pbs",
		backupEntry(200, 5),
		backupEntry(200, 4, verified),
		backupEntry(200, 3),
		backupEntry(200, 2, damaged),
		backupEntry(200, 1, `"size":1,"format":"pbs-vm"`),
	))
}

// approvedRestore is one field of the restore of VM 200 on pve1, as a saved plan gives it back.
func approvedRestore(field, value string) canned.Fact {
	after := map[string]any{field: value}
	return canned.Approved(module.Change{ID: "guest/200", Host: "pve1", Action: module.Create, After: after})
}

func TestARestoreIsRefused(t *testing.T) {
	withKey := stored("pbs", backupEntry(200, 1, encrypted))
	large := archived(200, "name: web", archivedDisk("thin", "101G"))
	canned.Table{
		"the backup of another guest": {
			Args:    `name = "db"`,
			Refused: `a backup of a guest named "web"`,
		},
		"not for a new name": {Args: `name = "db"; rename_from = "web"`, Plans: "restore vm 200"},
		"HA would start it":  {Given: underHA, Refused: "HA still has the resource vm:200"},
		"not if HA ignores it": {
			Given: canned.Read("ha_resources", "vm: 200\n\tstate ignored\n"),
			Plans: "restore",
		},
		"no key": {
			Given:   withKey,
			Refused: "encrypted with the key ab:cd, and storage pbs has none",
		},
		"another key": {
			Given:   canned.All(withKey, moreStorage("\tencryption-key ef:01")),
			Refused: "has the key ef:01",
		},
		"not with its key": {
			Given: canned.All(withKey, moreStorage("\tencryption-key AB:CD")),
			Plans: "restore",
		},
		"a disabled storage": {Given: moreStorage("\tdisable"), Refused: "storage pbs is disabled"},
		"backups that cannot be listed": {
			Given:   canned.Fails(`pbs/content`, "timeout"),
			Refused: "the backups on pbs cannot be listed",
		},
		"a config that cannot be read": {
			Given:   canned.Fails(`extractconfig`, "bad chunk"),
			Refused: "cannot be read.*bad chunk",
		},
		"a node that cannot read it": {
			Args:    `node = "pve1"`,
			Given:   moreStorage("\tnodes pve2"),
			Refused: "only pve2 can read the guest's backup",
		},
		"too little space":         {Given: large, Refused: "100 GiB free.*101 GiB.*overcommit"},
		"not with overcommit":      {Args: "overcommit = true", Given: large, Plans: "restore"},
		"a disk that would shrink": {Args: `disk "scsi0" { size = "512M" }`, Refused: "scsi0"},
		"a missing storage": {
			Given:   archived(200, "name: web", archivedDisk("old", "1G")),
			Refused: `there is no storage old.*put a "storage" task`,
		},
		"a missing device": {
			Given:   archived(200, "name: web", "hostpci0: mapping=gpu"),
			Refused: "no device for the mapping",
		},
		"not for a volume that may be newer": {
			Given: stored("ceph", diskEntry(200, "ceph:vm-200-disk-0")),
			Warns: "still has the volume ceph:vm-200-disk-0",
		},
	}.Run(t, vmModule(), restoreWeb, idle, backedUp)
}

func TestARestoreRemovesOnlyWhatItHasMade(t *testing.T) {
	const dropsNote = `rm -f /etc/pve/priv/pxrun-restore-200.json`
	succeeds := canned.After(creation, restored("onboot protection start"))
	failedStub := canned.Guest(200, "pve1", "memory: 128")
	cut := canned.All(stub, restoreBegun)
	canned.Table{
		"it succeeds": {
			Given: succeeds,
			Does:  `"guest":200.*onboot.0.*protection.0.*` + dropsNote + `.*status/start.*onboot.1.*protection.1`,
			Never: "force|destroy",
		},
		"the note cannot be written": {
			Given: canned.Fails(`cat >`, "no quorum"),
			Fails: "no quorum",
			Never: creation,
		},
		"the note is damaged": {
			Then:  canned.Says(`cd /etc/pve/priv`, "{"),
			Fails: "pxrun-restore-200.json",
			Never: canned.Anything,
		},
		"it fails": {
			Given: canned.All(canned.Fails(creation, "bad chunk"), canned.After(creation, failedStub)),
			Fails: "bad chunk",
			Does:  "destroy.*" + dropsNote,
		},
		"another restore has taken the ID": {
			Then:  canned.All(stub, canned.Fails(creation, "VM 200 already exists")),
			Fails: "already exists",
			Does:  dropsNote,
			Never: "destroy",
		},
		"the one that was cut has failed": {
			Given: canned.All(cut, succeeds),
			Does:  "destroy.*" + creation,
		},
		"the one that was cut has succeeded": {
			Given: cut,
			Then:  restored("start"),
			Does:  dropsNote,
			Never: "destroy|" + creation,
		},
		"another guest has come in its place": {
			Given: cut,
			Then:  web(),
			Fails: "was created by someone else",
			Never: canned.Anything,
		},
		"the one that was cut still runs": {
			Given: canned.All(cut, working),
			Fails: "still running",
			Never: canned.Anything,
		},
	}.Run(t, vmModule(), restoreWeb, idle, backedUp, startsWhenAsked)
}
