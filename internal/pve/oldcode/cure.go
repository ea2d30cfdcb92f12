package oldcode

import (
	"maps"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/shares"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
)

// RestartKind is the least that ends a process's old code. All but Reboot are values of rolling_restart's argument "only".
type RestartKind string

// The cures.
const (
	Ceph     RestartKind = "ceph"     // a restart in Ceph's order
	Services RestartKind = "services" // a restart beside the guests
	VMs      RestartKind = "vms"      // a migration, or a shutdown and a start
	Reboot   RestartKind = "reboot"
)

// Command is what an admin types.
func (c RestartKind) Command(nodes ...string) string {
	if c == Reboot {
		return "pxrun apply rolling_reboot --arg reboot=always --limit " + strings.Join(nodes, ",")
	}
	return "pxrun apply rolling_restart --arg only=" + string(c)
}

var (
	cephDaemons = strings.Fields("ceph-mon ceph-mgr ceph-osd ceph-mds")
	// reloaded execute themselves anew on a reload, and keep their consoles and tasks.
	reloaded = strings.Fields("pvedaemon pveproxy spiceproxy pvestatd pvescheduler pve-firewall")
	// restarted hold nothing that a guest, the quorum or the watchdog needs. That is not so for corosync, pve-cluster,
	// the HA daemons, watchdog-mux, lxcfs, qmeventd, dbus, and whatever serves a network or a storage.
	restarted = strings.Fields(`ceph-crash ceph-exporter ceph-radosgw ceph-rbd-mirror chrony cron ksmtuned postfix
		pvefw-logger rrdcached rsyslog smartmontools systemd-journald systemd-logind systemd-timesyncd systemd-udevd
		zfs-zed`)
)

func (p Process) template() string {
	name, _, _ := strings.Cut(p.Service, "@")
	return name
}

// NeededRestart is Reboot for a service that is not known to bear a restart.
func (p Process) NeededRestart() RestartKind {
	switch {
	case p.VM != 0:
		return VMs
	case slices.Contains(cephDaemons, p.template()):
		return Ceph
	case p.Restart() != "":
		return Services
	}
	return Reboot
}

// Restart is the script for a process whose cure is Services, and "" for any other.
func (p Process) Restart() string {
	unit := shellescape.Quote(p.Service + ".service")
	switch {
	case p.Service == Manager:
		return shares.Systemctl("daemon-reexec")
	case p.Service == "ssh": // one that cannot start again would lock everybody out
		return "sshd -t && systemctl try-restart " + unit
	case slices.Contains(reloaded, p.Service):
		return "systemctl try-reload-or-restart " + unit
	case slices.Contains(restarted, p.template()):
		return "systemctl try-restart " + unit
	}
	return ""
}

// Check is the name of the findings.
const Check = "old_code"

// KernelCommand ends an old kernel.
const KernelCommand = "pxrun apply rolling_reboot"

// Look shows old code on a node.
const Look = `grep -s ' r-xp .* /usr/.*(deleted)' /proc/[0-9]*/maps`

var kinds = []struct {
	cure    RestartKind
	program bool
	text    string
}{
	{Ceph, true, "Ceph daemons still run a replaced version"},
	{VMs, true, "VMs still run a replaced QEMU build"},
	{Services, true, "services still run a replaced program"},
	{Reboot, true, "services run a replaced program until a reboot"},
	{Ceph, false, "Ceph daemons still use replaced libraries"},
	{VMs, false, "VMs still use replaced libraries"},
	{Services, false, "services still use replaced libraries"},
	{Reboot, false, "services use replaced libraries until a reboot"},
}

// Findings has one for each node, cure and kind of file. Libraries alone are no warning. The Subject is the cure.
func Findings(byNode map[string]Processes) (all []pve.Finding) {
	for _, kind := range kinds {
		of := func(node string) Processes {
			return lists.Filter(byNode[node].Needing(kind.cure), func(p Process) bool { return p.Program == kind.program })
		}
		severity := pve.Info
		subject := string(kind.cure) + ":libraries"
		if kind.program {
			severity = pve.Warning
			subject = string(kind.cure)
		}
		nodes := lists.Filter(slices.Sorted(maps.Keys(byNode)), func(node string) bool { return len(of(node)) > 0 })
		for _, node := range nodes {
			all = append(all, pve.Finding{
				Severity: severity, Node: node, Check: Check, Subject: string(kind.cure),
				Fault:  checks.Problem{Check: Check, Node: node, Subject: subject},
				Saw:    kind.text + ": " + strings.Join(of(node).Names(), ", "),
				Remedy: kind.cure.Command(nodes...),
			})
		}
	}
	return all
}
