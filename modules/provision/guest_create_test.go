package provision

import (
	"fmt"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/pxrun/pxrun/modules/internal/held"
)

func newDisk(storage, size string) string {
	return fmt.Sprintf(`disk "scsi0" {; storage = %q; size = %q; }`, storage, size)
}

func TestTheArgumentsOfAGuest(t *testing.T) {
	canned.Table{
		"its own clone":             {Args: "clone = 200", Invalid: "its own clone"},
		"full without a clone":      {Args: "full = true", Invalid: "only to a clone"},
		"storage without a source":  {Args: `storage = "thin"`, Invalid: "a clone or a restore"},
		"a choice without a backup": {Args: "restore_newest = true", Invalid: "set restore_from to the storage"},
		"no disk image at the URL": {
			Args:    `disk "scsi0" { image = "https://example.test/a.zip" }`,
			Invalid: "the URL must have the file extension of",
		},
		"a running template": {
			Args:    `template = true; state = "running"`,
			Invalid: "a template cannot run",
		},
		"destroyed and running": {
			Args:    destroyWeb + `; state = "running"`,
			Invalid: "destroyed cannot run",
		},
		"destroyed without a name": {Args: `ensure = "absent"`, Invalid: "needs its name"},
		"destroyed under another name": {
			Args:    destroyWeb + `; rename_from = "db"`,
			Invalid: ", set \"name\" to the guest's current name",
		},
	}.Run(t, vmModule(), "id = 200")
	canned.Table{
		"no source": {Refused: "a source to create the guest from"},
		"two sources": {
			Args:    `image = "local:vztmpl/a.tar.zst"; clone = 900`,
			Invalid: "image\" and \"clone\" cannot be used together",
		},
		"no archive": {Args: `image = "local:iso/a.iso"`, Invalid: "must be a tar archive"},
		"no archive at the URL": {
			Args:    `image = "https://example.test/a.zip"`,
			Invalid: "the URL must have the file extension of",
		},
		"a download without a checksum": {
			Args:    `image = "https://example.test/a.tar.gz"`,
			Invalid: "needs checksum",
		},
		"a checksum without a download": {
			Args:    `image = "local:vztmpl/a.tar.zst"; checksum = "none"`,
			Invalid: "checksum and image_storage apply only to an image that is downloaded",
		},
		"no root": {Args: `image = "local:vztmpl/a.tar.zst"`, Refused: "rootfs"},
	}.Run(t, containerModule(), "id = 200", idle)
}

func TestANewGuestNeedsACluster(t *testing.T) {
	canned.Table{
		"no quorum": {Given: canned.Read("ha_quorate", "555"), Refused: "has no quorum"},
		"configs that cannot be read": {
			Given:   canned.Unread("configs"),
			Refused: "reading configs failed",
		},
		"nodes that stand alone": {
			Given: canned.All(
				canned.Read("members", `{"nodename":"pve1"}`),
				canned.Missing("conf"),
				canned.Missing("localconf"),
			),
			Refused: "no node is a member",
		},
		"two tasks for one ID": {
			Given:   canned.Earlier(vmModule(), "id = 200"),
			Refused: "also uses the ID 200",
		},
	}.Run(t, vmModule(), "id = 200", idle)
}

var drained = inProgress(drainrecord.File, `{"run":"r1","onboot_off":["vm:200"]}`)

func TestWhereANewGuestGoes(t *testing.T) {
	const cd = `cdrom "ide2" { image = "local:iso/a.iso" }`
	const flawed = `options = { hotplug = "memory" }` // without NUMA
	const device = `options = { hostpci0 = "0000:05:00.0" }`
	strict := canned.Read("ha_rules", "node-affinity: home\n\tnodes pve3\n\tresources vm:200\n\tstrict 1\n")
	apart := canned.All(
		canned.Guest(300, "pve1", "name: db"),
		canned.Read("ha_rules", "resource-affinity: apart\n\taffinity negative\n\tresources vm:200,vm:300\n"),
	)
	canned.Table{
		"the first of equals": {Plans: "create vm 200 .web. on pve1"},
		"no member":           {Args: `node = "pve9"`, Refused: "not a node of the cluster"},
		"a node that is off": {
			Args:    `node = "pve2"`,
			Given:   canned.Off("pve2"),
			Refused: "pve2 is offline",
		},
		"a node outside the limit": {
			Args:    `node = "pve2"`,
			Given:   canned.Limit("pve1"),
			Refused: "excluded by --limit",
		},
		"not to a drained node":   {Given: drained, Plans: "on pve2"},
		"to the node of its rule": {Given: strict, Plans: "on pve3"},
		"to no other": {
			Given:   canned.All(strict, canned.Off("pve3")),
			Refused: "HA rules or maintenance mode exclude this node",
		},
		"away from another guest": {Given: apart, Plans: "on pve2"},
		"to no other than the approved node": {
			Given:   canned.All(approvedRestore("", ""), canned.Off("pve1")),
			Refused: "pve1 is offline",
		},
		"no pool":    {Args: `pool = "shop"`, Refused: "there is no pool shop"},
		"no storage": {Args: newDisk("nas", "1G"), Refused: "there is no storage nas"},
		"a disabled storage": {
			Args:    newDisk("far", "1G"),
			Given:   moreStorage("\nrbd: far\n\tdisable"),
			Refused: "far is disabled",
		},
		"the storage of another node": {
			Args:    `node = "pve1"; ` + newDisk("far", "1G"),
			Given:   moreStorage("\nrbd: far\n\tnodes pve2"),
			Refused: "far is available only on pve2",
		},
		"a storage for other content": {
			Args:    newDisk("local", "1G"),
			Refused: "does not allow the content type images",
		},
		"a full storage": {Args: newDisk("thick", "101G"), Refused: "has 100 GiB free.*cannot_write"},
		"a storage that earlier tasks fill": {
			Args:    `node = "pve1"; ` + newDisk("thick", "60G"),
			Given:   canned.Earlier(vmModule(), "id = 201; "+newDisk("thick", "60G")),
			Refused: "saw: storage thick .* in addition to the 60 GiB that earlier tasks need",
		},
		"to a node with space": {
			Args:  newDisk("thick", "60G"),
			Given: canned.Says(`pve1/storage/thick/status`, `{"total":9,"avail":1}`),
			Plans: "on pve2",
		},
		"a storage that does not answer": {
			Args:   newDisk("thick", "1G"),
			Given:  canned.Fails(`thick/status`, "timeout"),
			Broken: "check the config.*timeout",
		},
		"no bridge": {
			Args:    `nic "net0" { bridge = "vmbr7" }`,
			Refused: "there is no bridge vmbr7",
		},
		"no CD": {Args: cd, Refused: "there is no local:iso/a.iso"},
		"CDs that cannot be listed": {
			Args:    cd,
			Given:   canned.Fails(`local/content`, "timeout"),
			Refused: "storage local cannot be listed",
		},
		"a download to a storage without files": {
			Args:    downloadToThin,
			Refused: "storage thin",
		},
		"a device of whichever node": {
			Args:    device,
			Refused: "the node that has the intended folder or device",
		},
		"too many cores":         {Args: "cores = 64", Refused: "too few for the VM's 64 vCPUs"},
		"a flaw":                 {Args: flawed, Refused: "the guest would fail to start.*cannot_start"},
		"unless that is allowed": {Args: flawed + `; allow = ["cannot_start"]`, Plans: "create"},
		"or it stays stopped":    {Args: flawed + `; state = "stopped"`, Warns: "cannot start"},
		"little memory":          {Args: `memory = "40G"`, Warns: "needs 40960 MiB"},
	}.Run(t, vmModule(), "id = 200", idle)
}

func TestNoBlankGuestTakesThePlaceOfData(t *testing.T) {
	canned.Table{
		"a backup": {Given: backedUp, Refused: "does not exist, but has a backup"},
		"one that is allowed": {
			Args:  `allow_blank = ["pbs:backup/*"]`,
			Given: backedUp,
			Plans: "create",
		},
		"another is allowed": {
			Args:    `allow_blank = ["pbs:backup/"]`,
			Given:   backedUp,
			Refused: "has a backup",
		},
		"a volume": {
			Given:   stored("ceph", diskEntry(200, "ceph:vm-200-disk-0")),
			Refused: "has the volume ceph:vm-200-disk-0",
		},
		"only a cloud-init drive": {
			Given: stored("ceph", diskEntry(200, "ceph:vm-200-cloudinit")),
			Plans: "create",
		},
		"a storage that cannot be listed": {
			Given:   canned.Fails(`pbs/content`, "timeout"),
			Refused: "unlisted:pbs",
		},
		"an empty answer":    {Given: canned.Says(`pbs/content`, ""), Refused: "the response is empty"},
		"a disabled storage": {Given: moreStorage("\tdisable"), Warns: "pbs may contain guest data"},
		"one that takes backups": {
			Given:   canned.All(moreStorage("\tdisable"), nightly(`"all":1`)),
			Refused: "unlisted:pbs",
		},
		"an open recovery": {
			Given: inProgress(held.RecoveryFile, `{"guests":[200]}`),
			Plans: canned.Nothing,
		},
		"an unfinished restore": {
			Given:   canned.All(stub, restoreBegun),
			Refused: "the guest's restore from .* is not finished",
		},
	}.Run(t, vmModule(), "id = 200", idle)
}

const baseDisk = "scsi0: thin:base-900-disk-0,size=1G"

// template is guest 900 on pve1.
func template(lines ...string) canned.Fact {
	return canned.Guest(900, "pve1", append(lines, "template: 1")...)
}

func TestACloneIsRefused(t *testing.T) {
	const elsewhere = `full = true; node = "pve2"`
	live := func(line string) canned.Fact { return canned.All(canned.Guest(900, "pve1", line), canned.Running(900)) }
	canned.Table{
		"not of a sound template": {Plans: "as a linked clone"},
		"no source":               {Given: canned.Gone(900), Refused: "there is no guest 900"},
		"a locked source":         {Given: template("lock: backup"), Refused: "with no other operation in progress"},
		"an unfinished source": {
			Given:   template("#" + guest.Mark(900)),
			Refused: "a complete source",
		},
		"a source on a node that the run skips": {
			Given:   canned.Skipped("pve1"),
			Refused: "a source on a node that is online",
		},
		"a source outside the limit": {
			Given:   canned.Limit("pve2"),
			Refused: "a source on a node that is part of the run",
		},
		"a container": {Given: template("rootfs: thin:base-900-disk-0"), Refused: "the same guest type"},
		"a running container": {
			Given:   live("rootfs: thin:vm-900-disk-0"),
			Refused: "or a stopped container",
		},
		"a running VM with a TPM": {
			Given:   live("tpmstate0: thin:vm-900-disk-0"),
			Refused: "is running and has a TPM",
		},
		"a running VM with another aio mode": {
			Args:    `storage = "thick"`,
			Given:   live("scsi0: thin:vm-900-disk-0,aio=io_uring,size=1G"),
			Refused: "aio mode",
		},
		"a link to another storage": {Args: `storage = "ceph"`, Refused: "stays on the storages"},
		"a disk of the node":        {Given: template("scsi0: /dev/sdb"), Refused: "only storage volumes"},
		"a storage without links": {
			Given:   template("scsi0: thick:base-900-disk-0"),
			Refused: "does not support linked clones",
		},
		"no base volume": {
			Given:   template("scsi0: thin:vm-900-disk-0"),
			Refused: "not a base volume",
		},
		"a link on another node": {
			Args:    `node = "pve2"`,
			Refused: "a full clone if the target is another node",
		},
		"not a copy on another node": {Args: elsewhere, Plans: "made on pve1 and migrated"},
		"a local CD on another node": {
			Args:    elsewhere,
			Given:   template(baseDisk, "ide2: local:iso/a.iso,media=cdrom"),
			Refused: "a source without local CDs",
		},
		"a storage that the source's node lacks": {
			Args:    elsewhere + `; storage = "far"`,
			Given:   moreStorage("\nrbd: far\n\tnodes pve2"),
			Refused: "far is available only on pve2",
		},
		"a smaller disk": {Args: `disk "scsi0" { size = "512M" }`, Refused: "scsi0"},
	}.Run(t, vmModule(), "id = 200; clone = 900", idle, template(baseDisk),
		stored("thin", diskEntry(900, "thin:base-900-disk-0")))
}

func TestACreationTouchesOnlyItsOwnGuest(t *testing.T) {
	lostTask := func(left canned.Fact) canned.Fact {
		return canned.All(
			canned.Fails(creation, "got no worker upid"),
			canned.After(creation, left, canned.Fails(creation, "VM 200 already exists")),
			canned.After(`destroy`, canned.Says(creation, ""), canned.After(creation, web(unfinished))),
		)
	}
	halfMade := web(unfinished, "lock: create")
	canned.Table{
		"the mark goes last": {
			Args:  "on_boot = true",
			Does:  "status/start.*delete.description.*onboot",
			Never: "onboot.*status/start",
		},
		"a locked guest without the mark": {
			Given:   stub,
			Refused: "pxrun cannot verify that this task created the guest",
		},
		"a locked guest of another name": {
			Args:    `name = "db"`,
			Given:   halfMade,
			Refused: "the ID 200 belongs to",
		},
		"a locked guest on a node that is off": {
			Given:   canned.All(halfMade, canned.Off("pve1")),
			Refused: "a reachable node",
		},
		"its own leftover": {Given: halfMade, Does: "destroy.*" + creation},
		"one that cannot be removed": {
			Given: canned.All(halfMade, canned.Fails(`destroy`, "busy")),
			Fails: "remove the incomplete",
			Never: creation,
		},
		"one that is still being made": {
			Given: canned.All(halfMade, working),
			Fails: "still running",
			Never: canned.Anything,
		},
		"one that has become whole": {
			Given: halfMade,
			Then:  web(unfinished),
			Never: "destroy|" + creation,
		},
		"another guest has come": {
			Given: halfMade,
			Then:  web(),
			Fails: "was created by someone else",
			Never: canned.Anything,
		},
		"a marked container has come": {
			Given: halfMade,
			Then:  web(unfinished, "lock: create", "rootfs: thin:vm-200-disk-0"),
			Fails: "was created by someone else",
			Never: canned.Anything,
		},
		"another leftover has come": {
			Given: halfMade,
			Then:  stub,
			Fails: "pxrun cannot verify",
			Never: canned.Anything,
		},
		"the mark has gone": {
			Given: web(unfinished),
			Then:  web(),
			Fails: "not the guest that pxrun was creating",
			Never: canned.Anything,
		},
		"the guest has gone": {
			Given: web(unfinished),
			Then:  canned.Gone(200),
			Fails: "^guest 200: it does not exist",
			Never: canned.Anything,
		},
		"a task still works on it": {
			Given: canned.All(web(unfinished), working),
			Fails: "qmcreate is still running",
			Never: canned.Anything,
		},
		"its disk has grown": {
			Args:  newDisk("thin", "1G"),
			Given: canned.After(creation, web(unfinished, "scsi0: thin:vm-200-disk-0,size=2G")),
			Fails: "scsi0",
			Never: "status/start",
		},
		"the lock of its lost task": {
			Given: lostTask(stub),
			Does:  "destroy.*" + creation,
		},
		"another's lock after its lost task": {
			Given: lostTask(web("lock: create")),
			Fails: "pxrun cannot verify",
			Never: "destroy",
		},
		"another's task after its lost task": {
			Given: lostTask(canned.All(stub, working)),
			Fails: "still running",
			Never: "destroy",
		},
		"a clone that cannot migrate": {
			Args:  `clone = 900; node = "pve2"`,
			Given: canned.All(web(unfinished), template(), canned.Fails(`qm migrate`, "no space")),
			Fails: "no space",
		},
		"tasks that cannot be read": {
			Given: halfMade,
			Then:  canned.Fails(`source.active`, "timeout"),
			Fails: "timeout",
			Never: canned.Anything,
		},
		"a clone that lacks a disk": {
			Args:    "clone = 900",
			Given:   canned.All(web(unfinished), template(baseDisk)),
			Refused: "scsi0 of vm 900 is missing",
		},
		"a clone whose source is gone": {
			Args:    "clone = 900",
			Given:   web(unfinished),
			Refused: "no longer exists, so pxrun cannot check that the clone is complete",
		},
		"a clone that does not arrive": {
			Args:  `clone = 900; node = "pve2"`,
			Given: canned.All(web(unfinished), template()),
			Fails: "is on pve1 after its migration",
			Never: "status/start",
		},
		"a conversion that has failed": {
			Given: canned.All(
				web(unfinished, "template: 1"),
				canned.Says(`qmtemplate`, `[{"status":"interrupted"}]`),
			),
			Refused: "has ended with: interrupted",
		},
		"one that may have": {
			Given:   canned.All(web(unfinished, "template: 1"), canned.Fails(`qmtemplate`, "timeout")),
			Refused: "its tasks cannot be read",
		},
	}.Run(t, vmModule(), "id = 200", idle, canned.After(creation, web(unfinished)), startsWhenAsked)
}

func TestNoGuestIsCreatedOnANodeThatIsOutOfService(t *testing.T) {
	drained := canned.Says("read what is in progress", "\x00"+drainrecord.File+"\n"+`{"run":"other"}`)
	canned.Table{
		"running": {Refused: "pve2 out of service"},
		"stopped": {Args: `state = "stopped"`, Refused: "pve2 out of service"},
	}.Run(t, vmModule(), `id = 200; node = "pve2"`, idle, drained)
}
