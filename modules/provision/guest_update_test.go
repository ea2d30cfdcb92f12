package provision

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/require"
)

const (
	destroyWeb = `name = "web"; ensure = "absent"`
	webDisk    = "scsi0: ceph:vm-200-disk-0,size=1G"
)

var webDiskIsStored = stored("ceph", diskEntry(200, "ceph:vm-200-disk-0"))

func TestAChangeOfAGuestIsRefused(t *testing.T) {
	const start = `state = "running"`
	canned.Table{
		"only by its digest": {Args: "cores = 2", Does: "--cores.2.*--digest.[0-9a-f]{40}"},
		"another name":       {Args: `name = "db"`, Refused: `belongs to vm 200.*rename_from = "web"`},
		"not a new name":     {Args: `name = "db"; rename_from = "web"`, Plans: "change name"},
		"another kind": {
			Given:   canned.Guest(200, "pve1", "hostname: web", "rootfs: thin:vm-200-disk-0"),
			Refused: "belongs to ct 200",
		},
		"outside the limit": {
			Args:  "cores = 2",
			Given: canned.Limit("pve2"),
			Plans: canned.Nothing,
			Warns: "excluded by --limit",
		},
		"a lock": {Args: "cores = 2", Given: web("lock: backup"), Refused: "with no other operation in progress"},
		"a node that is off": {
			Args:    "cores = 2",
			Given:   canned.Off("pve1"),
			Refused: "a reachable node",
		},
		"a node that the run skips": {
			Args:  "cores = 2",
			Given: canned.Skipped("pve1"),
			Plans: canned.Nothing,
			Warns: "pve1 is offline",
		},
		"a node that has left": {
			Args:    "cores = 2",
			Given:   canned.Guest(200, "pve9", "name: web"),
			Refused: "pve9 is not a member",
		},
		"a download to a storage without files": {
			Args:    downloadToThin,
			Refused: "set image_storage",
		},
		"a template stays one": {
			Args:    "template = false",
			Given:   web("template: 1"),
			Refused: "is a template",
		},
		"a template does not start": {
			Args:    start,
			Given:   web("template: 1"),
			Refused: "whose state can be changed",
		},
		"a running guest becomes none": {
			Args:    "template = true",
			Given:   canned.Running(200),
			Refused: "is running or has snapshots",
		},
		"nor one with snapshots": {
			Args:    "template = true",
			Given:   web("name: web", "", "[old]"),
			Refused: "is running or has snapshots",
		},
		"a smaller disk": {Args: newDisk("ceph", "512M"), Given: web(webDisk), Refused: "scsi0"},
		"a disk that has grown since": {
			Args:  newDisk("ceph", "2G"),
			Given: web(webDisk),
			Then:  web("scsi0: ceph:vm-200-disk-0,size=3G"),
			Fails: "scsi0",
			Never: canned.Anything,
		},
		"no pool": {Args: `pool = "shop"`, Refused: "there is no pool shop"},
		"no bridge": {
			Args:    `nic "net0" { bridge = "vmbr7" }`,
			Refused: "there is no bridge vmbr7",
		},
		"too many cores while it runs": {
			Args:    "cores = 64",
			Given:   canned.Running(200),
			Refused: "the guest would fail to start",
		},
		"a start without its bridge": {
			Args:    start,
			Given:   web("net0: virtio,bridge=vmbr7"),
			Refused: "would fail to start: there is no bridge",
		},
		"a start without its disk": {
			Args:    start,
			Given:   web("scsi0: ceph:vm-200-disk-7"),
			Refused: "would fail to start.*disk-7",
		},
		"a start that does not last": {Args: start, Fails: "the guest is stopped again"},
		"a start on a drained node": {
			Args:  start + "; on_boot = true",
			Given: drained,
			Plans: canned.Nothing,
		},
		"a start before the recovery's": {
			Args:  start + "; on_boot = true",
			Given: restored("recovery"),
			Plans: canned.Nothing,
		},
		"no field beyond the plan after a shutdown": {
			Args: `state = "stopped"; cores = 2; sockets = 1`,
			Given: canned.All(
				canned.Running(200),
				web("sockets: 1"),
				canned.After(`status/shutdown`, canned.Stopped(200), web("sockets: 2")),
			),
			Never: "sockets",
		},
		"a shutdown that is ignored": {
			Args:  `state = "stopped"`,
			Given: canned.All(canned.Running(200), canned.Fails(`status/shutdown`, "VM quit/powerdown failed")),
			Fails: "force",
			Never: "forceStop",
		},
	}.Run(t, vmModule(), "id = 200", idle, web(), webDiskIsStored)
}

func TestNoDiskIsLostByAChange(t *testing.T) {
	const destroy = `disk "scsi0" { ensure = "absent" }`
	const named = `name = "web"; ` + destroy
	detached := web("unused0: ceph:vm-200-disk-0")
	canned.Table{
		"destroyed as asked": {
			Args:  named,
			Given: canned.After(`delete.scsi0`, detached),
			Does:  "delete.unused0",
		},
		"not without the guest's name": {
			Args:    destroy,
			Refused: "destroys a disk, but does not set the \"name",
		},
		"not if another guest has it": {
			Args:    named,
			Given:   canned.Guest(300, "pve2", webDisk),
			Refused: "scsi0 of vm 300 needs",
		},
		"not while it is attached": {Args: named, Fails: "is not an unused disk"},
		"no blank one for one that is detached": {
			Args:    newDisk("ceph", "1G"),
			Given:   detached,
			Refused: "scsi0 would get a new volume",
		},
		"nor for one that was given away": {
			Args: newDisk("ceph", "1G"),
			Given: canned.All(
				web(),
				stored("ceph"),
				canned.Says(`qmmove`, `[{"id":"200-scsi0>300-scsi1","starttime":1}]`),
			),
			Refused: "reassigned a disk to guest 300",
		},
		"nor if that is not known": {
			Args:    newDisk("ceph", "1G"),
			Given:   canned.All(web(), stored("ceph"), canned.Fails(`qmmove`, "timeout")),
			Refused: "unlisted:tasks",
		},
	}.Run(t, vmModule(), "id = 200", idle, web(webDisk), webDiskIsStored)
}

func TestNoGuestIsRestartedThatCouldNotStart(t *testing.T) {
	broken := canned.Fails(`vm_commandline`, "no such machine type")
	nasClient := canned.All(
		canned.Read("storages", "nfs: tank\n\tserver web.lan\n"), canned.Says(`locate the servers`, "own - 192.0.2.11\nserver web.lan -\n"),
		canned.Guest(201, "pve1", "scsi0: tank:201/vm-201-disk-0.raw"), canned.Running(201),
	)
	canned.Table{
		"it can": {Given: canned.After(`reboot`, web("cores: 2")), Does: "status/reboot"},
		"its node cannot build the command": {
			Then:  broken,
			Fails: "no such machine type",
			Never: "reboot",
		},
		"unless that is allowed": {
			Args: `allow = ["cannot_start"]`,
			Then: broken,
			Does: "status/reboot",
		},
		"its bridge has gone": {
			Then:  canned.Read("interfaces", ""),
			Fails: "there is no bridge",
			Never: "reboot",
		},
		"an earlier restart still runs": {
			Given: canned.All(working, canned.Guest(200, "pve1", "name: web", "", "[PENDING]", "cores: 2")),
			Fails: "still running",
			Never: "reboot",
		},
		"it serves the storage of a running guest": {
			Given:   nasClient,
			Refused: "infrastructure:vm200:clients",
		},
		"it gets a client after the plan": {
			Then:  nasClient,
			Fails: "clients are running",
			Never: "reboot",
		},
		"it does not come back": {
			Given: canned.After(`reboot`, canned.Stopped(200)),
			Fails: "has not restarted with the changes",
		},
	}.Run(t, vmModule(), "id = 200; cores = 2; restart = true", idle, web(webNetwork), canned.Running(200))
}

func TestOtherModulesLearnThatAGuestCouldNotStart(t *testing.T) {
	for want, fact := range map[string]canned.Fact{
		"vm 200 (web) would fail to start: there is no bridge vmbr0":           canned.Read("interfaces", ""),
		"cannot determine whether the guests can start again: pve1 is offline": canned.Off("pve1"),
		"reading configs failed": canned.Unread("configs"),
	} {
		target := canned.New(t, idle, web(webNetwork), fact).Target
		require.ErrorContains(t, StartRefusals(t.Context(), target, 200), want)
	}
	broken := canned.Fails(`vm_commandline`, "no such machine type")
	target := canned.New(t, idle, web(), canned.Running(200), broken).Target
	check := func(id int, option, value string) error {
		return CheckStart(t.Context(), target, id, map[string]string{option: value})
	}
	require.Empty(t, StartRefusals(t.Context(), target, 200))
	require.NoError(t, check(200, "cores", "2"))
	require.ErrorContains(t, check(200, "cores", "64"), "the guest would fail to start")
	require.ErrorContains(t, check(200, "name", "web"), "no such machine type")
	require.ErrorAs(t, check(200, "name", "web"), new(module.Refusals))
	require.ErrorIs(t, check(300, "name", "db"), guest.ErrNoGuest)
	target = canned.New(t, idle, web(), broken).Target
	require.NoError(t, check(200, "name", "web"), "the command of a stopped VM is not built")
}

func TestAChangeOfAContainerIsProved(t *testing.T) {
	container := func(lines ...string) canned.Fact {
		return canned.Guest(200, "pve1", append(lines, "hostname: web", "rootfs: ceph:vm-200-disk-0,size=1G")...)
	}
	canned.Table{
		"no template after all": {Args: "template = true", Fails: "the guest's config does not mark it as a template"},
		"a failed conversion": {
			Args:  "template = true",
			Given: canned.Says(`vztemplate`, `[{"status":"busy"}]`),
			Fails: "the Proxmox VE task failed: busy",
		},
		"raw keys under a lock": {
			Args:  `lxc = { "lxc.apparmor.profile" = ["unconfined"] }`,
			Then:  container("lock: backup"),
			Fails: "is locked",
			Never: canned.Anything,
		},
	}.Run(t, containerModule(), "id = 200", idle, container(), webDiskIsStored)
}

func TestADestructionIsRefused(t *testing.T) {
	const destroys = "delete /nodes/pve1/qemu/200"
	base := canned.All(
		web("template: 1", "scsi0: ceph:base-200-disk-0"),
		canned.Guest(300, "pve2", "scsi0: ceph:base-200-disk-0/vm-300-disk-0"),
	)
	replicated := canned.Read("replication", "local: 200-0\n\ttarget pve2\n")
	canned.Table{
		"not of a stopped guest": {Does: destroys},
		"another name": {
			Given:   canned.Guest(200, "pve1", "name: db"),
			Refused: "belongs to vm 200 .db.*correct the \"id\" or \"name\" argument$",
		},
		"another name by now": {
			Then:  canned.Guest(200, "pve1", "name: db"),
			Fails: "has become",
			Never: canned.Anything,
		},
		"a lock":            {Given: web("lock: backup"), Refused: "with no other operation in progress"},
		"protection":        {Given: web("protection: 1"), Refused: "is protected"},
		"linked clones":     {Given: base, Refused: "is the base of vm 300"},
		"it runs":           {Given: canned.Running(200), Refused: "is running"},
		"HA would start it": {Given: underHA, Refused: "is running"},
		"not with a shutdown": {
			Args:  `state = "stopped"`,
			Given: canned.All(canned.Running(200), canned.After(`status/shutdown`, canned.Stopped(200))),
			Does:  "shutdown.*" + destroys,
		},
		"another guest has its disk": {
			Given:   canned.Guest(300, "pve2", webDisk),
			Refused: "scsi0 of vm 300 needs",
		},
		"its replicas stay": {
			Given: canned.All(replicated, canned.Says(`get /cluster/replication`, `[{"id":"200-0"}]`)),
			Fails: "has not removed job 200-0",
			Never: destroys,
		},
		"a replica is out of reach": {
			Given: canned.All(replicated, canned.Off("pve2")),
			Warns: "its replica on pve2, which is offline",
		},
		"a volume is left": {Given: webDiskIsStored, Fails: "a volume remains"},
		"one may be":       {Then: canned.Fails(`ceph/content`, "timeout"), Fails: "may remain"},
	}.Run(t, vmModule(), "id = 200; "+destroyWeb, idle, web(webDisk))
}

func TestAStartByHAIsProved(t *testing.T) {
	service := func(state string) canned.Fact {
		return canned.Read("ha_manager", `{"service_status":{"vm:200":{"node":"pve1","state":"`+state+`"}}}`)
	}
	failedTask := canned.Says(`qmstart`,
		`[{"upid":"UPID:pve1:1:1:1:start:200:root@pam:","endtime":1,"status":"no memory"}]`)
	canned.Table{
		"it runs": {
			Given: canned.After(`ha-manager`, underHA, service("started"), canned.Running(200)),
			Does:  "ha-manager",
		},
		"nothing happens":          {Fails: "the HA manager has not changed the guest's state yet"},
		"HA gives up":              {Given: canned.After(`ha-manager`, service("error")), Fails: `HA state "error"`},
		"its task fails":           {Given: canned.After(`ha-manager`, failedTask), Fails: "no memory"},
		"an older task has failed": {Given: failedTask, Fails: "has not changed the guest's state yet"},
	}.Run(t, vmModule(), `id = 200; state = "running"`, idle, web(), service("stopped"),
		canned.Read("ha_resources", "vm: 200\n\tstate stopped\n"))
}

func TestNoGuestsAreImportedFromHalfAnAnswer(t *testing.T) {
	conn := canned.New(t, web(), canned.Unread("users")).Target.Conns["pve1"]
	_, err := vmModule().(object.Source).Existing(t.Context(), "pve1", conn)
	require.ErrorContains(t, err, "reading users failed")
}
