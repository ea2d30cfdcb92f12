package pve

import (
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Options choose how much of a node is read.
type Options struct {
	// Brief leaves out what does not change while a cluster forms: packages, hardware, addresses, keys. For polling.
	Brief bool
	// Keys reads, beside what Brief does, the keys that open root's account.
	Keys bool
}

// read is one line of a snapshot script: a name, a time limit and the command.
type read struct {
	name    string
	command string // "cat /etc/pve/.members"
	brief   bool   // also read while polling
	facts   bool   // also read for self.facts
}

// shutdownSchedule is where logind keeps what "shutdown" has scheduled, for example for unattended-upgrades.
const shutdownSchedule = "/run/systemd/shutdown/scheduled"

// identityScript runs in nearly every check, so it starts as few programs as possible.
const identityScript = `set -- $(uname -nrm)
read -r boot </proc/sys/kernel/random/boot_id
read -r machine 2>/dev/null </etc/machine-id
uid=0; [ -O /proc ] || uid=$(id -u)
printf "%s\n" "uid $uid" "hostname $1" "kernel $2" "arch $3" "time $(date +%s.%N)" "boot_id $boot" "machine_id $machine"
printf "%s\n" "uname $*"
if [ -e ` + RestartNote + ` ]; then sed "s/^/sent_/" ` + RestartNote + `; fi
if [ -e ` + shutdownSchedule + ` ]; then sed "s/^/scheduled_/; s/=/ /" ` + shutdownSchedule + `; fi
if [ -e ` + HandoverNote + ` ]; then sed "s/^/handover /" ` + HandoverNote + `; fi`

// localLinkScript prints the target and the mode of pmxcfs's link to the node's folder. stat puts the target in quotes.
const localLinkScript = `link=$(QUOTING_STYLE=shell-always stat -c "%N %a" /etc/pve/local) || exit
case $link in *" -> "*) link=${link#* -> ?}; echo "${link%? *}"; echo "${link##* }" ;; *) echo "${link#?/etc/pve/local? }" ;; esac`

// reads is everything that a snapshot holds. All are single files or programs in C, no interpreter is started: the
// whole costs a node less than one call of pvesh.
var reads = []read{
	{"id", `sh -c 'echo "cpus $(nproc)"; ` + identityScript + `'`, true, true},
	{"fqdn", `hostname -f`, false, true},
	{"os", `cat /etc/os-release`, false, true},
	{"mem", `sh -c '` + MemoryScript + `'`, false, true},
	{"addr", `ip -j addr`, false, true},
	{"resolve", `sh -c 'read -r name </proc/sys/kernel/hostname; getent ahosts "$name"'`, false, false},
	{"pmxcfs", `sh -c '` + localLinkScript + `'`, true, false},
	{"members", `cat /etc/pve/.members`, true, false},
	{"guests", `cat /etc/pve/.vmlist`, false, false},
	{"conf", `cat /etc/pve/corosync.conf`, true, true},
	{"certs", `sh -c 'for f in /etc/pve/nodes/*/pve-ssl.pem; do if [ -s "$f" ]; then echo "$f"; fi; done'`, true, false},
	{"qdevice_note", `cat ` + QDeviceNote, false, false},
	{"localconf", `cat /etc/corosync/corosync.conf`, true, false},
	{"here", `sh -c 'for f in /etc/corosync/authkey /var/lib/pve-cluster/config.db /etc/corosync/qdevice/net/nssdb /root/.ssh/id_rsa.pub; do if [ -e "$f" ]; then echo "$f"; fi; done'`, true, false},
	{"quorum", `corosync-quorumtool -siH`, true, false},
	{"links", `corosync-cfgtool -n`, false, false},
	{"stats", `sh -c 'corosync-cmapctl -m stats | grep -E "link[0-9]\.(connected|latency_ave|latency_max|down_count|mtu) "'`, false, false},
	{"units", unitsCommand, false, false},
	{"time", `chronyc -c tracking`, false, false},
	{"packages", PackagesRead("proxmox-ve", "pve-manager", "pve-cluster", "pve-ha-manager", "libpve-storage-perl", "corosync", "corosync-qdevice").Command, false, true},
	{"joining", `pgrep -af '[p]vecm (add|create) '`, true, false},
	{"keys", `cat /root/.ssh/authorized_keys`, false, false},
	{"hostkeys", `sh -c 'cat /etc/ssh/ssh_host_*_key.pub'`, false, false},
}

// Services are the units that run on every healthy node. Those of HA are watched too: they run without HA resources.
var Services = []string{"pve-cluster", "corosync", "pvedaemon", "pveproxy", "pvestatd", "pvescheduler", "pve-ha-lrm", "pve-ha-crm", "watchdog-mux"}

// QDeviceNote is the file in which node_join notes the QDevice that it took off for the time of the joins, so that
// any later run knows to put it back.
const QDeviceNote = "/etc/pve/priv/pxrun-qdevice.json"

// RestartNote is the file of a node in which pxrun notes, in lines "key value", that it is about to restart it: run, boot_id of the system
// that is to go down, and at, the time by the node's clock.
const RestartNote = "/var/lib/pxrun/reboot"

// StopNotes, followed by a name such as vm:100, is the file of a node with the time at which pxrun began to shut that guest down.
const StopNotes = "/var/lib/pxrun/stopped-"

// HandoverNote is the file of a node that names the run which has reserved it for manual work.
const HandoverNote = "/var/lib/pxrun/handover"

// readSeconds bounds each read: any access to a wedged pmxcfs hangs for good.
const readSeconds = 10

func probeOf(want func(read) bool) transport.Command {
	return frame.Command(probeTimeout, framed(want)...)
}

// NodeReads are the reads of a whole node state, whose answers NodeOf understands, for scripts that read more.
func NodeReads() []frame.Read { return framed(func(read) bool { return true }) }

// CorosyncQuery says what corosync itself is asked. Each of its tools costs a node as much time as ten small programs.
type CorosyncQuery struct{ Votes, Links bool }

// MembershipReads are the reads by which the nodes of a cluster are compared. Checks repeat them often.
func MembershipReads(q CorosyncQuery) []frame.Read {
	wanted := map[string]bool{"pmxcfs": true, "members": true, "conf": true, "localconf": true, "quorum": q.Votes, "links": q.Links}
	return polled(func(r read) bool { return wanted[r.name] })
}

// IdentityRead reads a node's name, kernel, boot and clock. Unlike in NodeReads, it omits the number of processors.
var IdentityRead = frame.Read{Name: "id", Family: forms.Node, Seconds: readSeconds, Command: `sh -c '` + identityScript + `'`}

// polled is like framed, and always has IdentityRead.
func polled(want func(read) bool) []frame.Read {
	others := framed(func(r read) bool { return r.name != IdentityRead.Name && want(r) })
	return append([]frame.Read{IdentityRead}, others...)
}

func framed(want func(read) bool) []frame.Read {
	var chosen []frame.Read
	for _, r := range reads {
		if want(r) {
			pmxcfs := strings.Contains(r.command, "/etc/pve/") || r.name == "keys" // root's authorized_keys is a link into pmxcfs
			chosen = append(chosen, frame.Read{Name: r.name, Family: forms.Node, Seconds: readSeconds, Command: r.command, Pmxcfs: pmxcfs})
		}
	}
	return chosen
}

var (
	fullProbe  = probeOf(func(read) bool { return true })
	briefProbe = frame.Command(probeTimeout, polled(func(r read) bool { return r.brief })...)
	keysProbe  = probeOf(func(r read) bool { return r.brief || r.name == "keys" })
	factsProbe = probeOf(func(r read) bool { return r.facts })
)

// probeTimeout is longer than all reads of a healthy node ever take, and shorter than their limits together: a node
// on which several reads hang is given up.
const probeTimeout = 45 * time.Second

// ProbeNode is the command that ReadNode runs. It is the same text for the same options, so that a module can list it
// as a probe.
func ProbeNode(o Options) transport.Command {
	switch {
	case o.Keys:
		return keysProbe
	case o.Brief:
		return briefProbe
	}
	return fullProbe
}

// FactsProbe is the command that Facts runs.
func FactsProbe() transport.Command {
	return factsProbe
}
