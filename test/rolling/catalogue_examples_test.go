package rolling_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

var examples = []example{
	{name: "offline:pve#", story: stopsThePlan, cause: allOf(byFault("power-off", ""), byWaiting(3*time.Minute)), shape: withSpareNodes},
	{name: "links:pve#:1", story: stopsThePlan, cause: byFault("link-down", "10.0.2.#")},
	{name: "time:pve#+apart", story: stopsThePlan, cause: byFault("skew", "#0s"), shape: withSpareNodes},
	{
		name: "services:pve#:pvestatd", story: stopsThePlan, cause: byCommand("systemctl disable --now pvestatd"),
		alsoNamed: "next_boot:pve2:service:pvestatd",
	},
	{name: "maintenance:pve#", story: stopsThePlan, cause: byCommand("ha-manager crm-command node-maintenance enable pve#"), shape: withSpareNodes},
	{name: "zfs:pve#:tank", story: stopsThePlan, cause: byFault("zfs-pool", "tank:degraded"), shape: withTank},
	{name: "storage:pve#:usb#", story: stopsThePlan, cause: byCommand(addMissingStorage)},
	{name: "disk:pve#:/boot", story: stopsThePlan, cause: byFault("boot-full", "190")},
	{
		name: "ceph:MDS_INSUFFICIENT_STANDBY", story: stopsThePlan, shape: withCeph, planOnly: true,
		cause: byCommand("pveceph mds create && pveceph fs create --pg_num 8 && pveceph mds create --name spare && " +
			"sleep 60 && ceph health && pveceph mds destroy spare"),
	},
	{name: "storage_full:san+critical", story: stopsThePlan, cause: byLab(lab.Fault{Kind: "storage-full", Target: "nas"})},
	{
		name: "cannot_start:vm20#", story: stopsThePlan, cause: unstartableVM, shape: withArgument("policy=shutdown"), planOnly: true,
		alsoNamed: "next_boot:pve2:network:bridge:vmbr9", dangerous: true, stopsGuest: true,
	},
	{name: "ceph_flags:noout:pve#", story: stopsThePlan, cause: byFault("ceph-flag", "noout=pve#"), shape: withCeph},
	{name: "guest:vm20#", story: stopsThePlan, cause: byFault("guests", "20# running=1 hostpci0=0000:01:00.0"), planOnly: true},
	{name: "next_boot:pve#:network:pending", story: stopsThePlan, cause: byCommand(stageSpareNIC), planOnly: true, dangerous: true},
	{name: "scheduled_reboot:pve#", story: stopsThePlan, cause: byCommand(scheduleReboot(time.Hour)), planOnly: true, dangerous: true},
	{name: "count", story: stopsThePlan, cause: allOf(), shape: withArgument("max_nodes=2"), planOnly: true},
	{name: "services:pve#:pveproxy", story: stopsThePlan, cause: byCommand("systemctl stop pveproxy"), shape: withoutGuests},
	{name: "backup_age:vm20#", story: stopsThePlan, cause: backedUpVM, shape: withFreshBackups, planOnly: true},
	{name: "infrastructure:vm20#:clients", story: mustBeFixed, cause: pinnedServer, shape: withArgument("policy=shutdown"), planOnly: true},
	{
		name: "configuration:pve#", story: stopsThePlan, dangerous: true,
		cause: byCommand("sed -i 's/debug: off/debug: on/' /etc/corosync/corosync.conf"),
	},

	{name: "ha:pve#", story: mustBeFixed, cause: byFault("ha-hang", "lrm")},
	{name: "next_boot:pve#:service:pve-ha-lrm", story: mustBeFixed, cause: byCommand("systemctl disable pve-ha-lrm")},
	{name: "hostname:pve#:loopback", story: mustBeFixed, cause: byCommand("echo '127.0.1.1 pve#' >/etc/hosts"), planOnly: true},
	{name: "next_boot:pve#:network:service", story: mustBeFixed, cause: byFault("networking-disabled", ""), planOnly: true},
	{name: "migration_network:pve#", story: mustBeFixed, cause: deadMigrationNetwork, planOnly: true},
	{name: "esp:pve#:3C2A-91F4", story: mustBeFixed, cause: byFault("esp-full", "")},
	{name: "locked:vm103", story: mustBeFixed, cause: byFault("guest-lock", "103:snapshot")},
	{name: "sshd:pve#", story: mustBeFixed, cause: byFault("no-forwarding", "")},
	{name: "reachable:pve#", story: mustBeFixed, cause: byFault("sshd-refuse", ""), shape: withoutGuests},

	{name: "unique:pve#:machine-id", story: onlyWarnsInThePlan, cause: copyMachineID, planOnly: true},
	{name: "certificate:pve#+expired", story: onlyInforms, cause: expireCertificate},
	{name: "storage_full:pve#:tank+critical", story: onlyInforms, cause: byCommand(reserveTank), shape: withTank},
	{name: "storage_full:san+critical", story: onlyInforms, cause: fullBackupStorage, shape: withoutGuests},
	{name: "failover:vm101", story: onlyInforms, cause: byCommand(addLocalDiskToHAGuest)},
	{name: "reloads:pve#:pveproxy", story: onlyInforms, cause: failReload, shape: withoutGuests},
	{name: "guest_policy:299", story: onlyInforms, cause: allOf(), shape: withPolicyForNoGuest},
	{name: "release", story: onlyInforms, cause: byFault("version", nine), shape: withoutGuests},
	{name: "qdevice", story: onlyInforms, cause: byLab(lab.Fault{Kind: "power-off", Target: "arbiter"}), shape: withQDevice},
	informTogether([]example{
		{name: "multipath:pve#:" + lunID, cause: allOf(byCommand(addMultipath), byFault("lun-path", ""))},
		{name: "bonds:pve#:bond0", cause: byFault("bond-member", "eno2")},
		{name: "raid:pve#:md0", cause: byFault("raid-member", "")},
		{name: "reboot:pve#:kernel", cause: byCommand("apt-get -y dist-upgrade")},
		{name: "units:pve#:spiceproxy.service", cause: failingUnit},
		{name: "backups:vm20#", cause: newVM},
		{name: "paused:pve#:vm20#", cause: byFault("guest-io-error", "20#")},
		{name: "locked:vm21#", cause: byFault("guests", "21# lock=snapshot")},
		{name: "tasks:pve#", cause: byCommand("qm create 22# --net0 virtio,bridge=vmbr9; ! qm start 22#")},
		{name: "replication:pve#:23#", cause: failingReplication},
		{name: "stranded:old#", cause: byCommand(addStrandedGuest)},
		{name: "inventory:pve#:link-1", cause: declareOtherLink},
		{name: "updates:pve#", cause: byCommand("rm -r /var/lib/apt/lists/*")},
		{name: "packages:pve#", cause: byFault("dpkg-interrupted", "")},
	}),

	{name: "membership:pve#", story: cannotBeAccepted, cause: byFault("corosync-down", ""), shape: noHA},
	{name: "quorum+lost", story: cannotBeAccepted, cause: byLab(lab.Fault{Kind: "partition", Value: "pve1|pve2|pve3"}), shape: noHA},
	{name: "votes:pve1", story: cannotBeAccepted, cause: byFault("power-off", ""), shape: noHA, planOnly: true},
	{name: "apt:pve#:sources", story: cannotBeAccepted, cause: byFault("version", eight), planOnly: true},
	{name: "ceph_stop:pve1", story: cannotBeAccepted, cause: byCommand("ceph osd pool set vm min_size 3"), shape: withCeph, planOnly: true},
	{name: "ceph_recovery", story: cannotBeAccepted, cause: byFault("pg-stuck", "vm"), shape: withCeph, planOnly: true},
	{name: "ceph_unavailable", story: cannotBeAccepted, cause: stopTwoMonitors, shape: withCeph},

	{name: "kernel:pve#", story: stopsTheRun, cause: afterBoot("kernel-oops", "")},
	{name: "storage_error:pve#:ata3", story: stopsTheRun, cause: loggedAtBoot("ata3: hard resetting link")},
	{name: "hardware:pve#:AMD-Vi", story: stopsTheRun, cause: loggedAtBoot("AMD-Vi: Completion-Wait loop timed out"), shape: withoutGuests},
	{name: "nic:pve#:eno1", story: stopsTheRun, cause: afterBoot("nic-hang", "")},
	{name: "daemon:pve#:pvedaemon", story: stopsTheRun, cause: afterBoot("daemon-crash", "pvedaemon")},
	{
		name: "function:pve#:firewall", story: stopsTheRun, shape: withoutGuests,
		cause: byLab(lab.Fault{Kind: "fail", Target: "pve#", Package: updatedPackage, Match: "^pve-firewall compile", Every: true}),
	},
	{name: "crash:pve#:vm20#", story: stopsTheRun, cause: allOf(newVM, afterReturn("guest-crash")), shape: withoutGuests, stopsGuest: true},
	{name: "agent:pve#:vm20#", story: stopsTheRun, cause: allOf(vmWithAgent, afterReturn(silentAgent)), shape: withoutGuests},
	{name: "start:pve#:vm20#", story: stopsTheRun, cause: allOf(newVM, failsAfterUpdate("guest:start:vm")), shape: withoutGuests},
	{name: "backup:pve#:20#", story: stopsTheRun, cause: failingBackup, shape: withBackupHook},
	{name: "network:pve#:vmbr3", story: stopsTheRun, cause: renamedCard, shape: withoutGuests, planOnly: true, dangerous: true},
	{name: "boot:pve#", story: stopsTheRun, cause: afterBoot("reset", ""), shape: withoutGuests},
}

// withoutExample lists the remaining checks by the reason why they have no example.
var withoutExample = map[string]string{
	"an upgrade does not make this check":                             "essential public_secret join_guests mtu ports shutdown major_upgrade unreplicated_data sole_replica patching",
	"only a script or a restore causes it":                            "old_snapshot missing_data",
	"it reports on pxrun's own runs and records":                      "jobs run out_of_service records question outbox guest_down schedule rejected recovery ceph_upgrade",
	"it needs days or years of the lab's time":                        "subscription support held_back",
	"it stands for a failed read, not for a fault":                    "read unread unverified",
	"it shows as another check: reachable, quorum, services or guest": "pmxcfs stale statistics memory drain",
	"only the readiness check treats it as an obstacle":               "time_limit",
	"the lab does not simulate it":                                    "drbd",
	"the run waits for its end":                                       "busy",
	"it needs another site than this test builds":                     "root join link_setup corosync_restart ceph_ports gate gate_tag device shared_node",
	"it needs another update than this test publishes":                "security old_code upgraded",
}

// informTogether lets problems that stop nothing share one upgrade.
func informTogether(all []example) example {
	return example{
		name:  strings.Join(lists.Map(all, func(e example) string { return e.name }), " "),
		cause: allOf(lists.Map(all, func(e example) cause { return e.cause })...),
		story: onlyInforms,
		shape: func(s *shape) {
			s.zfs = true
			s.twins = true
			s.guests = nil
		},
	}
}

const (
	addMissingStorage     = `printf '\ndir: usb#\n\tpath /mnt/usb\n\tis_mountpoint 1\n\tcontent iso\n\tnodes pve#\n' >>/etc/pve/storage.cfg`
	addStrandedGuest      = `d=/etc/pve/nodes/old#/qemu-server; mkdir -p $d && echo 'memory: 512' >$d/24#.conf`
	stageSpareNIC         = `cd /etc/network; { cat interfaces; echo 'iface eno9 inet manual'; } >interfaces.new`
	addLocalDiskToHAGuest = "echo 'scsi1: local-lvm:vm-101-disk-1,size=1G' >>/etc/pve/nodes/pve1/qemu-server/101.conf"
	reserveTank           = `qm create 20# --scsi0 tank:$(pvesm status | awk '$1 == "tank" { print int($4 * 0.97 / 1048576) }')`
	addMultipath          = "apt-get install -y multipath-tools && multipath -a " + lunID + " && multipathd reconfigure"
)

// cause brings a problem about on the node with a number.
type cause func(w *world, number string)

var (
	newVM                = byFault("guests", "20# running=1 memory=512")
	unstartableVM        = allOf(newVM, byCommand("printf 'hostpci0: 0000:01:00.0\\nnet1: virtio,bridge=vmbr9\\n' >>/etc/pve/qemu-server/20#.conf"))
	deadMigrationNetwork = allOf(
		byCommand("echo 'migration: secure,network=10.0.3.0/24' >/etc/pve/datacenter.cfg"),
		byFault("link-down", "10.0.3.#"),
	)
	vmWithAgent        = allOf(byFault("guests", "20# running=1 memory=512 qga=1"), byWaiting(time.Minute))
	fullBackupStorage  = allOf(byCommand("pvesm set san --content backup && pvesm status"), byLab(lab.Fault{Kind: "storage-full", Target: "nas"}))
	backedUpVM         = byCommand("qm create 20# && vzdump 20# --storage local")
	pinnedServer       = allOf(byFault("guests", "20# running=1 hostpci0=0000:01:00.0"), declareServer)
	renamedCard        = byLab(lab.Fault{Kind: "nic-renamed", Target: "pve#", Value: "vmbr3=enp5s0", Phase: "boot:done"})
	failingBackup      = allOf(byCommand("qm create 20#"), failsAfterUpdate("backup:run"))
	failingUnit        = allOf(byFault("unit-fails", "spiceproxy.service"), byCommand("! systemctl restart spiceproxy"))
	failingReplication = allOf(
		byLab(lab.Fault{Kind: "fail", Target: "pve#", Phase: "replication:sync", Value: "out of space", Every: true}),
		byCommand("qm create 23# --scsi0 tank:1 && pvesr create-local-job 23#-0 pve1 --schedule '*/1'"),
		byWaiting(time.Minute),
	)
)

func byLab(template lab.Fault) cause {
	return func(w *world, number string) {
		f := template
		f.Target = numbered(f.Target, number)
		f.Value = numbered(f.Value, number)
		_, err := w.lab.AddFault(f)
		require.NoError(w.t, err)
	}
}

func byFault(kind, value string) cause {
	return byLab(lab.Fault{Kind: kind, Target: "pve#", Value: value})
}

func loggedAtBoot(message string) cause {
	return byCommand(`printf '%s\n' '[Service]' Type=oneshot RemainAfterExit=yes \
	'ExecStart=/usr/bin/logger -t kernel ` + message + `' '[Install]' WantedBy=multi-user.target \
	>/etc/systemd/system/kernel-error.service && systemctl daemon-reload && systemctl enable kernel-error.service`)
}

func afterBoot(kind, value string) cause {
	return byLab(lab.Fault{Kind: kind, Target: "pve#", Value: value, Phase: "boot:done", After: 5 * time.Second})
}

// updatedPackage ties a fault to the node's own upgrade. Guests also arrive before that, when another node is drained.
const updatedPackage = "proxmox-kernel-7.0"

func afterReturn(kind string) cause {
	return byLab(lab.Fault{
		Kind: kind, Target: "pve#", Value: "20#", Package: updatedPackage, Phase: "guest:arrived:vm",
	})
}

func failsAfterUpdate(phase string) cause {
	return byLab(lab.Fault{Kind: "fail", Target: "pve#", Value: "failed: exit code 1", Package: updatedPackage, Phase: phase})
}

func byCommand(script string) cause {
	return func(w *world, number string) { w.must("pve"+number, numbered(script, number)) }
}

func byWaiting(d time.Duration) cause { return func(w *world, _ string) { w.pass(d) } }

func allOf(steps ...cause) cause {
	return func(w *world, number string) {
		for _, step := range steps {
			step(w, number)
		}
	}
}

func copyMachineID(w *world, number string) {
	w.must("pve"+number, "echo >/etc/machine-id "+w.must("pve1", "cat /etc/machine-id"))
}

func declareOtherLink(w *world, number string) {
	site, err := os.ReadFile(w.path("site.hcl"))
	require.NoError(w.t, err)
	w.write("site.hcl", strings.Replace(string(site), "10.0.2."+number, "10.0.3."+number, 1))
}

// declareServer makes VM 100 depend on the node's new VM.
func declareServer(w *world, number string) {
	site, err := os.ReadFile(w.path("site.hcl"))
	require.NoError(w.t, err)
	const head, servers = "cluster \"lab\" {\n", "infrastructure = {\n"
	text := string(site)
	if !strings.Contains(text, servers) {
		text = strings.Replace(text, head, head+servers+"}\n", 1)
	}
	w.write("site.hcl", strings.Replace(text, servers, servers+numbered("20# = [\"guest:100\"]\n", number), 1))
}

func expireCertificate(w *world, number string) {
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(w.t, err)
	expired := &x509.Certificate{NotBefore: time.Unix(0, 0), NotAfter: time.Unix(1, 0)}
	der, err := x509.CreateCertificate(rand.Reader, expired, expired, public, private)
	require.NoError(w.t, err)
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	w.must("pve"+number, "echo '"+string(text)+"' >/etc/pve/local/pve-ssl.pem")
}

func failReload(w *world, number string) {
	node := w.lab.Machine("pve" + number)
	proxy, _ := node.Unit("pveproxy.service")
	proxy.OnReload = func(context.Context) error { return os.ErrInvalid }
	node.AddUnit(proxy.Unit)
	require.Error(w.t, node.ReloadUnit(w.t.Context(), proxy.Name))
}

func stopTwoMonitors(w *world, _ string) {
	w.must("pve2", "systemctl stop ceph-mon@pve2")
	w.must("pve3", "systemctl stop ceph-mon@pve3")
}

func withTank(s *shape) { s.zfs = true }

func withoutGuests(s *shape) { s.guests = nil }

// withSpareNodes lets pve2 and pve3 be out of service.
func withSpareNodes(s *shape) {
	s.nodes = 5
	s.out = 3
	s.prefer = ""
	s.guests = s.guests[:2]
}

func withBackupHook(s *shape) {
	s.guests = nil
	s.more = `hook "rolling_upgrade" "after_release" {
  task "command" "backup" { run = "vzdump --all 1 --storage local || true" }
}
`
}

func withFreshBackups(s *shape) {
	s.guests = nil
	s.args = append(s.args, "backups_within=30s")
}

func withPolicyForNoGuest(s *shape) {
	s.guests = nil
	s.more = `defaults "rolling_upgrade" {
  guests = { "299" = "shutdown" }
}
`
}

func withQDevice(s *shape) {
	s.nodes = 4
	s.arbiter = true
}

func withArgument(assignment string) func(*shape) {
	return func(s *shape) { s.args = append(s.args, assignment) }
}
