package packages

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// Touch is something of a node that an upgrade disturbs or leaves half done.
type Touch struct {
	// Code is corosync, pmxcfs, ha, qemu, ceph, kernel, microcode, libc, network or firewall.
	Code string `json:"code"`
	Text string `json:"text"`
	// Disruptive says that something stops for a while; otherwise only what comes later changes.
	Disruptive bool `json:"disruptive,omitempty"`
}

// need is the least that installs a package safely, and puts it into effect.
type need int

const (
	needsNothing need = iota
	needsCephRestart
	needsDrainWithHA
	needsDrainInCluster
	needsDrainWithNftables
	needsDrain
	needsRebootIfNewest
	needsReboot
)

// rule is a row of the table.
type rule struct {
	names []string // see Change.is
	need  need
	why   string // of a drain or reboot, in the plan
	// onlyNew limits the row to a package that is not installed yet.
	onlyNew bool
	// loadedBy are those of staleDaemons that always map the package. Exposure has the node's full list.
	loadedBy []string
	touch    Touch
}

var (
	touchCorosync = Touch{"corosync", "corosync restarts: the node leaves the cluster for some seconds", true}
	touchPmxcfs   = Touch{"pmxcfs", "pve-cluster restarts: /etc/pve is unavailable for a few seconds", true}
	touchNetwork  = Touch{"network", "the network may be reconfigured", true}
	touchFirewall = Touch{"firewall", "proxmox-firewall restarts: its rules are missing for a moment", true}
	touchLibc     = Touch{"libc", "daemons use the old libraries until they are restarted", true}
)

// rules is the one table of what packages do to a node. The first row that matches counts. Other packages of Debian and
// Proxmox need nothing. docs/reference/upgrade-rules.md lists the rows.
var rules = []rule{
	// Its postinst restarts it. If it does not return, the node is cut off with its guests, and HA fences it.
	{names: []string{"corosync="}, need: needsDrainInCluster, why: "corosync restarts", touch: touchCorosync},
	// Libraries restart nothing, so the daemons keep the old ones.
	{names: []string{"libcorosync-common", "libqb1"}, loadedBy: staleDaemons, touch: touchCorosync},
	{names: []string{"libknet1"}, loadedBy: []string{"corosync"}, touch: touchCorosync},
	{names: []string{"libquorum5", "libcpg4", "libcmap4"}, loadedBy: []string{"pmxcfs"}, touch: touchCorosync},
	{
		names: []string{"libcorosync", "libknet", "libqb", "libquorum", "libvotequorum", "libcpg", "libcmap", "libcfg"},
		touch: touchCorosync,
	},
	// pmxcfs restarts. Running guests do not need it, but an LRM that cannot renew its lock lets the watchdog expire.
	{names: []string{"pve-cluster="}, need: needsDrainWithHA, why: "pmxcfs restarts while HA is in use", touch: touchPmxcfs},
	{names: []string{"libpve-cluster-perl="}, touch: touchPmxcfs},
	// LRM and CRM restart, as they do for every package that triggers pve-api-updates. watchdog-mux does not.
	{
		names: []string{"pve-ha-manager="},
		touch: Touch{"ha", "the HA daemons restart: HA services are frozen meanwhile", true},
	},
	// Proxmox's postinst runs ifreload at the first installation. An upgrade leaves networking.service alone.
	{
		names: []string{"ifupdown2="}, onlyNew: true, need: needsDrain, why: "ifupdown2 reloads the network",
		touch: touchNetwork,
	},
	// Its scripts stop ovs-vswitchd, which switches the guests' traffic.
	{names: []string{"openvswitch-switch="}, need: needsDrain, why: "Open vSwitch restarts", touch: touchNetwork},
	// Its prerm stops it, with the routes of EVPN zones and meshes.
	{names: []string{"frr="}, need: needsDrain, why: "FRR restarts", touch: touchNetwork},
	// Its postinst restarts the daemon, which deletes its tables when it stops. Guests would be unfiltered meanwhile.
	{names: []string{"proxmox-firewall="}, need: needsDrainWithNftables, why: "the firewall restarts", touch: touchFirewall},
	// Their postinsts restart the daemons that keep the paths to the guests' disks.
	{names: []string{"open-iscsi="}, need: needsDrain, why: "iscsid restarts"},
	{names: []string{"multipath-tools="}, need: needsDrain, why: "multipathd restarts"},
	// Its postinst only has it reload its library, so the mounts in containers stay.
	{names: []string{"lxcfs="}},
	// Only zfs-zed restarts, and pools stay imported. The module comes with the kernel.
	{names: []string{"zfsutils-linux=", "zfs-zed=", "zfs-initramfs=", "libzfs", "libzpool"}},
	{names: []string{"libc6="}, loadedBy: staleDaemons, touch: touchLibc},
	// systemd executes itself anew, and its units run on.
	{names: []string{"libc-bin=", "systemd="}, touch: touchLibc},
	{
		names: []string{"pve-qemu-kvm="},
		touch: Touch{"qemu", "running VMs keep the old QEMU until they are migrated or restarted", false},
	},
	{
		names: []string{"ceph-mon=", "ceph-osd=", "ceph-mgr=", "ceph-mds=", "ceph-base="}, need: needsCephRestart,
		touch: Touch{"ceph", "running Ceph daemons keep the old version until they are restarted", false},
	},
	{names: []string{"proxmox-kernel-helper=", "pve-kernel-helper="}},
	{
		names: kernelNames, need: needsRebootIfNewest,
		touch: Touch{"kernel", "a new kernel takes effect at the next boot", false},
	},
	{
		names: []string{"intel-microcode=", "amd64-microcode="}, need: needsReboot, why: "microcode",
		touch: Touch{"microcode", "new microcode takes effect at the next boot", false},
	},
}

var kernelNames = []string{"proxmox-kernel-", "pve-kernel-", "linux-image-"}

// withoutServices can be removed beside guests. The prerm of any other package may stop something that they need.
var withoutServices = append([]string{"lib", "python3-", "fonts-", "proxmox-headers-"}, kernelNames...)

// packageOfDaemon has the packages whose upgrade restarts staleDaemons.
var packageOfDaemon = map[string]string{"corosync": "corosync", "pmxcfs": "pve-cluster"}

func ruleOf(c Change) rule {
	return lists.First(rules, func(r rule) bool { return c.is(r.names) && (c.From == "" || !r.onlyNew) })
}

// TakesEffectAtBoot reports whether a package is a kernel or microcode.
func TakesEffectAtBoot(name string) bool {
	need := ruleOf(Change{Name: name}).need
	return need == needsReboot || need == needsRebootIfNewest
}

// Touches are what this upgrade disturbs, each once.
func (s Simulation) Touches() (out []Touch) {
	touched := lists.Map(s.Installs, func(c Change) Touch { return ruleOf(c).touch })
	for _, r := range rules {
		if r.touch.Code != "" && slices.Contains(touched, r.touch) {
			out = lists.AppendNew(out, r.touch)
		}
	}
	return out
}

// Effects are the texts of those touches that hold for this node.
func (s State) Effects() (texts []string) {
	for _, touch := range s.Upgrade.Touches() {
		switch {
		case touch == touchCorosync && s.Exposure.standalone():
		case touch == touchFirewall && !s.Exposure.nftables:
		default:
			texts = append(texts, touch.Text)
		}
	}
	return texts
}

// is reports whether the package is one of some names: those that end in "=" are exact, others beginnings.
func (c Change) is(names []string) bool {
	for _, n := range names {
		if exact, ok := strings.CutSuffix(n, "="); ok && c.Name == exact || !ok && strings.HasPrefix(c.Name, n) {
			return true
		}
	}
	return false
}

// Expect are the reasons for a restart that this upgrade will probably leave, beside those that are there already: for a plan,
// before it is made.
func (s State) Expect() []Reason {
	reasons := s.Boot.Reasons()
	has := func(code string) bool {
		for _, r := range reasons {
			if r.Code == code {
				return true
			}
		}
		return false
	}
	for _, t := range s.Upgrade.Touches() {
		switch {
		case t.Code == "kernel" && !has("kernel") && !s.Boot.PinBlocksNewKernels() && s.bringsKernel(),
			t.Code == "microcode" && !has("microcode"):
			reasons = append(reasons, Reason{t.Code, t.Text})
		case t.Code == "libc" && !has("libraries"):
			reasons = append(reasons, Reason{"libraries", t.Text})
		}
	}
	return reasons
}

// bringsKernel reports whether a kernel image comes that is not there yet, rather than a package that only points to one.
func (s State) bringsKernel() bool {
	for _, c := range s.Upgrade.Installs {
		if c.From == "" && ruleOf(c).need == needsRebootIfNewest {
			return true
		}
	}
	return false
}
