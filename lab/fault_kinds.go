package lab

import (
	"context"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/internal/lists"
)

// faultKind is how a kind of fault happens.
type faultKind struct {
	FaultKind
	needsTarget bool
	// inProgram faults make a program fail: they need a trigger in one.
	inProgram bool
	strike    strike
}

// strike makes a fault happen and returns how to undo it, if it can be undone.
type strike = func(ctx context.Context, l *Lab, h *host, f Fault) (undo func() error, err error)

// addKind adds a kind of fault. target says that it needs one.
type addKind = func(name, summary, value string, target bool, strike strike)

// FaultKinds lists what can go wrong in a lab, by name.
func FaultKinds() []FaultKind {
	return lists.Map(faultNames(), func(name string) FaultKind { return faultKinds[name].FaultKind })
}

func faultNames() []string { return slices.Sorted(maps.Keys(faultKinds)) }

// faultKinds is the table of all faults by name.
var faultKinds = allFaults()

func allFaults() map[string]faultKind {
	table := map[string]faultKind{}
	add := func(name, summary, value string, target bool, strike strike) {
		table[name] = faultKind{FaultKind: FaultKind{Name: name, Summary: summary, Value: value}, needsTarget: target, strike: strike}
	}
	add("stale-authkey", "the node has a leftover corosync key", "", true, staleAuthkey)
	add("foreign-conf", "/etc/pve has another cluster's corosync.conf", "cluster name (default: other)", true, foreignConf)
	add("stale-nssdb", "the node has leftover QDevice certificates", "", true, staleCertificates)
	add("guests", "the node has guests", "comma-separated IDs, or one ID with properties: 100 memory=2048 running=1", true, addGuests)
	add("guest-lock", "a guest is locked, as during a backup", "guest ID and lock: 100:snapshot (default lock: backup)", true, lockGuest)
	add("guest-dirty", "a VM writes memory too fast for a live migration to finish", "guest ID", false, guestFault((*guest.World).SetDirty))
	add("guest-old-row", ".rrd has an additional, outdated row that shows the guest as stopped", "guest ID", false, guestFault((*guest.World).SetOldRow))
	add("guest-deaf", "a guest ignores shutdown requests", "guest ID", false, guestFault((*guest.World).SetDeaf))
	add("bridge-missing", "a bridge is missing on the node", "bridge", true, loseBridge)
	add("cpu", "the node has a different CPU", "model and x86-64 level: AMD EPYC:2", true, otherCPU)
	add("link-missing", "a node address is missing from its interface", "address (default: the last link)", true, linkMissing)
	add("link-down", "an interface is down", "address (default: the last link)", true, linkDown)
	add("bond-member", "a bond member is unplugged", "interface", true, bondMember)
	add("nic-miscabled", "a NIC has a carrier, but cannot reach any other host", "NIC", true, miscable)
	add("ntp-away", "time servers outside the lab are unreachable", "", true, timeAway)
	add("quorum-hang", "corosync's packets to and from the node are dropped: a join waits for quorum forever", "", true, muteCorosync)
	add("firewall", "the Proxmox VE firewall is enabled without rules, on one node or on all nodes", "more management networks: 10.0.1.0/24", false, firewall)
	add("partition", "the network is partitioned", "groups of hosts: pve1,pve2|pve3", false, partition)
	add("rtt", "the node's network latency is high", "duration", true, slowPath)
	add("mtu", "the node's path MTU is reduced", "bytes", true, smallPath)
	add("skew", "the node's clock is wrong", "duration, which may be negative", true, skewClock)
	add("time-skip", "all clocks and uptimes jump ahead permanently", "duration", false, skipTime)
	add("version", "the node runs another version of Proxmox VE", "version, such as 8.4.1", true, otherVersion)
	add("power-off", "the node loses power", "", true, powerOff)
	add("reinstall", "Proxmox VE is reinstalled: new host keys, no cluster; OSD disks keep their data", "", true, reinstall)
	add("new-machine", "a freshly installed machine with blank disks takes the node's place; its host keys are known", "", true, reinstall)
	add("reboot", "the node reboots cleanly", "", true, reboot)
	add("bmc-dead", "the node's BMC does not respond", "", true, killController)
	add("bmc-deaf", "the node's BMC acknowledges power commands but ignores them", "", true, deafenController)
	add("bmc-login", "the node's BMC has different credentials", "", true, lockController)
	add("bmc-swap", "two nodes' BMC addresses are swapped", "other node", true, swapControllers)
	add("corosync-down", "corosync dies on the node", "", true, corosyncDown)
	add("cfs-lock", "a cluster file system lock is held and renewed", "lock (default: file-corosync_conf)", true, holdLock)
	add("pmxcfs-hang", "reads and writes in /etc/pve hang", "", true, hangPmxcfs)
	add("disk-full", "the disk is full", "", true, fillDisk)
	add("storage-hang", "access to the host's export hangs", "export (default: all)", true, exportTrouble("hang"))
	add("storage-gone", "the host's export is missing", "export (default: all)", true, exportTrouble("missing"))
	add("storage-full", "the host's export is full", "export (default: all)", true, exportTrouble("full"))
	add("storage-read-only", "the host's export is read-only", "export (default: all)", true, exportTrouble("read-only"))
	add("zfs-pool", "a ZFS pool is unhealthy",
		"pool and problem: tank:degraded, resilvering, attaching, suspended, errors, damaged or full", true, poolTrouble)
	add("raid-member", "a software mirror loses a disk", "array (default: md0)", true, degradeArray)
	add("lun-path", "a path of a multipath device fails", "disk or WWID (default: any)", true, cutPath)
	add("disk-smart", "a disk has a SMART problem", "disk and problem: sdb:failing, pending, worn or silent", true, ailingDisk)
	add("cut-ssh", "all SSH connections to the node drop", "", true, cutSSH)
	add("sshd-hang", "sshd accepts connections but hangs", "", true, hangSSH)
	add("sshd-refuse", "sshd is not running", "", true, refuseSSH)
	add("no-forwarding", "sshd forbids TCP forwarding", "", true, forbidForwarding)
	add("pveproxy-down", "pveproxy is stopped", "", true, stopProxy)
	add("ssh-penalties", "sshd drops connections from addresses with failed logins", "", true, penalties)
	add("key-changed", "the node's host keys change", "", true, changeKeys)
	add("banner", "the shell prints something before every command", "text", true, shellBanner)
	add("sudo-refused", "sudo denies all commands", "", true, refuseSudo)
	legacyFaults(add)
	add("ha-ignore", "the HA master drops queued commands", "word to match (default: all commands)", false, ignoreCommands)
	add("ha-dead", "an HA daemon crashes", "lrm or crm (default: lrm)", true, killHA)
	add("ha-hang", "an HA daemon hangs", "lrm or crm (default: lrm)", true, hangHA)
	add("watchdog-dead", "watchdog-mux dies: a node with active HA services resets itself", "", true, killWatchdog)
	symptomFaults(add)
	bootFaults(add)
	updateFaults(add)
	cephFaults(add)
	fail := func(name, summary, value string, strike strike) {
		table[name] = faultKind{FaultKind: FaultKind{Name: name, Summary: summary, Value: value}, inProgram: true, strike: strike}
	}
	fail("fail", "a program prints an error and fails", "[exit status:]text (default status: 1)", failProgram)
	fail("lie", "a program prints an error and exits 0", "text", lieProgram)
	fail("die", "a program ends abruptly, as if killed", "", dieProgram)
	fail("slow", "a program takes longer", "duration", slowProgram)
	fail("hang", "a program hangs", "", hangProgram)
	return table
}
