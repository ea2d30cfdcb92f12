package kinds_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/disk"
	"github.com/pxrun/pxrun/lab/hardware"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/pxrun/pxrun/lab/vfs"
	"github.com/stretchr/testify/require"
)

// need is something that not every cluster has.
type need struct {
	nodes int
	// probe runs on each node of a real cluster, and succeeds if the node has it. It prints the names of what it has found.
	probe string
	// name is what scripts call it. It stands for the first name that all nodes print.
	name string
	// first says that only the first node must have it.
	first bool
	// fit gives it to a node of the lab, form to the whole lab, and start to the lab when it runs.
	fit   func(*lab.HostSpec, *lab.Formed)
	form  fitting
	start func(*site, []lab.HostSpec)
}

// activeStorages prints the storages of a node whose type, content and sharing match.
func activeStorages(kind, content string, shared int) string {
	return fmt.Sprintf(`pvesh get /nodes/localhost/storage --output-format json | perl -MJSON -0777 -ne '
		print "$_->{storage}\n" for sort { $a->{storage} cmp $b->{storage} }
		grep { $_->{active} && $_->{type} =~ /%s/ && $_->{content} =~ /%s/ && $_->{shared} == %d } @{decode_json $_}'`,
		kind, content, shared)
}

func addStorage(f *lab.Formed, section string) {
	if f.Files == nil {
		f.Files = map[string]string{}
	}
	if f.Files["storage.cfg"] == "" {
		f.Files["storage.cfg"] = "dir: local\n\tpath /var/lib/vz\n\tcontent iso,vztmpl,backup\n\n" +
			"lvmthin: local-lvm\n\tthinpool data\n\tvgname pve\n\tcontent rootdir,images\n"
	}
	if !strings.Contains(f.Files["storage.cfg"], section) {
		f.Files["storage.cfg"] += "\n" + section
	}
}

const spareNICs = `for n in /sys/class/net/*; do
	[ -e $n/device ] || [ "$(cat $n/iflink)" != "$(cat $n/ifindex)" ] || continue
	[ -e $n/master ] || [ -n "$(ip -o addr show dev ${n##*/} scope global)" ] || echo ${n##*/}
done`

const guestContent = "images.*rootdir|rootdir.*images"

// without is the need that no line of some files in /etc/pve matches a pattern.
func without(pattern, files string) need {
	return need{probe: fmt.Sprintf(`cd /etc/pve; [ -z "$(grep -sP '%s' %s)" ]`, pattern, files)}
}

func since(version string) need {
	return need{probe: `dpkg --compare-versions "$(pveversion | cut -d/ -f2)" ge ` + version}
}

const spareLUN = "36001405a1b2c3d4e5f60718293a4b5c6"

var needs = map[string]need{
	"two nodes":   {nodes: 2},
	"three nodes": {nodes: 3},
	"bridge": {
		name:  "vmbr0",
		probe: `ip -o route show default | sed -n 's/.* dev \(vmbr[0-9]*\) .*/\1/p'; ls /sys/class/net | grep -x 'vmbr[0-9]*'`,
	},
	"disk storage": {name: "local-lvm", probe: activeStorages("dir|btrfs|lvmthin|zfspool", guestContent, 0)},
	"thin pool":    {name: "local-lvm", probe: activeStorages("lvmthin", "images", 0)},
	"shared storage": {
		name: "shared-disks", probe: activeStorages("dir|nfs|cifs|rbd", guestContent, 1),
		fit: func(_ *lab.HostSpec, f *lab.Formed) {
			addStorage(f, "dir: shared-disks\n\tpath /srv/shared-disks\n\tshared 1\n\tcontent images,rootdir\n")
		},
		start: func(s *site, hosts []lab.HostSpec) {
			shared := vfs.NewMem(time.Now)
			for _, h := range hosts {
				s.shellOn(h.Name, "mkdir -p /srv/shared-disks")
				require.NoError(s.t, s.lab.Machine(h.Name).FS.Mount("/srv/shared-disks", shared))
			}
		},
	},
	"ZFS": {
		name: "local-zfs", probe: activeStorages("zfspool", "images", 0),
		fit: func(h *lab.HostSpec, f *lab.Formed) {
			h.Pools = append(h.Pools, "tank")
			addStorage(f, "zfspool: local-zfs\n\tpool tank\n\tcontent images,rootdir\n")
		},
	},
	"ZFS pool": {
		name: "tank", probe: "zpool list -H -o name",
		fit: func(h *lab.HostSpec, _ *lab.Formed) { h.Pools = append(h.Pools, "tank") },
	},
	"spare NIC": {
		name:  "nic1",
		probe: spareNICs,
		fit:   func(h *lab.HostSpec, _ *lab.Formed) { h.NICs = append(h.NICs, hardware.NIC{Name: "nic1"}) },
	},
	"containers": {
		name: "tiny.tar.zst", probe: "ls -Sr /var/lib/vz/template/cache",
		fit: func(h *lab.HostSpec, _ *lab.Formed) {
			if h.Files == nil {
				h.Files = map[string]string{}
			}
			h.Files["/var/lib/vz/template/cache/tiny.tar.zst"] = "an archive"
		},
	},
	"spare disk": {
		name: "ata-SPARE", first: true,
		probe: `pvesh get /nodes/localhost/disks/list --type unused --skipsmart 1 --output-format json |
			grep -o '/dev/disk/by-id/[^"]*' | cut -d/ -f5`,
		fit: func(h *lab.HostSpec, _ *lab.Formed) { h.Disks = append(h.Disks, disk.Spec{ID: "ata-SPARE"}) },
	},
	"multipath-tools, and a spare iSCSI LUN on two paths": {
		name: spareLUN, first: true,
		probe: `[ -x /usr/sbin/multipathd ] && [ -z "$(multipath -l)" ] || exit 1
			lsblk -dnrpo TRAN,NAME | sed -n 's/^iscsi //p' | xargs -rn1 /lib/udev/scsi_id -g -u -d | sort | uniq -d`,
		fit: func(h *lab.HostSpec, _ *lab.Formed) {
			h.Disks = append(h.Disks, disk.Spec{LUN: spareLUN}, disk.Spec{LUN: spareLUN})
			h.Packages = append(h.Packages, "multipath-tools")
		},
	},
	"one corosync link": {
		nodes: 2,
		probe: `grep -q "ring0_addr: $(hostname -i)$" /etc/pve/corosync.conf && ! grep 'ring[1-7]_addr' /etc/pve/corosync.conf`,
	},
	"Proxmox VE 8": {
		probe: `pveversion | grep ^pve-manager/8`,
		fit:   func(h *lab.HostSpec, _ *lab.Formed) { h.PVE = "8.4.1" },
	},
	"Proxmox VE before 8.4": {
		probe: `pveversion | grep '^pve-manager/8.[0-3]'`,
		fit:   func(h *lab.HostSpec, _ *lab.Formed) { h.PVE = "8.3.5" },
	},
	"Proxmox VE 9.3 or later": {
		probe: since("9.3").probe,
		fit:   func(h *lab.HostSpec, _ *lab.Formed) { h.PVE = "9.3" },
	},
	"lab: 9.3 on pve1, and 9.2 on pve2": {
		fit: func(h *lab.HostSpec, _ *lab.Formed) { h.PVE = map[string]string{"pve1": "9.3", "pve2": "9.2"}[h.Name] },
	},
	"lab: an NVMe and an iSCSI target on pve2, and the volume group san": {
		fit: func(h *lab.HostSpec, _ *lab.Formed) {
			if h.Groups = append(h.Groups, "san"); h.Name == "pve2" {
				h.Exports = []storage.Export{{Kind: "nvmeof", Name: "nqn.2026-01.com.example:san"}, {Kind: "iscsi", Name: "iqn.2026-01.com.example:san"}}
			}
		},
	},
	"lab: two LUNs on two paths": {
		fit: func(h *lab.HostSpec, _ *lab.Formed) {
			for _, wwid := range strings.Fields(fourLUNs)[:2] {
				h.Disks = append(h.Disks, disk.Spec{LUN: wwid}, disk.Spec{LUN: wwid})
			}
			h.Packages = append(h.Packages, "multipath-tools")
		},
	},
	"directory mappings": {probe: `pvesh get /cluster/mapping/dir`},
	"PCI": {
		probe: `[ -e /sys/bus/pci/devices/0000:00:00.0/subsystem_vendor ]`,
		start: func(s *site, hosts []lab.HostSpec) {
			for _, h := range hosts {
				s.shellOn(h.Name, `d=0000:00:00.0; mkdir -p /sys/bus/pci/devices/$d /sys/kernel/iommu_groups/3/devices/$d
					cd /sys/bus/pci/devices/$d; echo 0x8086 >vendor; echo 0x29c0 >device
					echo 0x1af4 >subsystem_vendor; echo 0x1100 >subsystem_device`)
			}
		},
	},
	"Proxmox VE 9":  {probe: `pveversion | grep ^pve-manager/9`},
	"Ceph":          {nodes: 3, probe: `timeout 20 ceph osd stat | grep -E ': ([3-9]|[1-9][0-9]+) up'`, form: withCeph},
	"VLANs":         {probe: `modinfo 8021q`},
	"downloads":     {probe: `command -v wget && python3 -c 'import http.server'`},
	"chrony":        {probe: `chronyc tracking`},
	"sudo":          {probe: `command -v visudo`},
	"running VMs":   {probe: `[ -e /etc/pve/local/qemu-server/100.conf ] || exit 0; qm start 100; qm stop 100`},
	"notifications": {probe: `pvesh get /cluster/notifications/targets --output-format json | grep -q mail-to-root`},

	"Proxmox VE 8.4 or later": since("8.4"),
	"Proxmox VE 9.1 or later": since("9.1"),
	"shared directory":        {name: "shared-disks", probe: activeStorages("dir|nfs|cifs", guestContent, 1)},
	"two CPUs":                {probe: `[ "$(nproc)" -ge 2 ]`},
	"no SEV-SNP":              {probe: `! grep -s Y /sys/module/kvm_amd/parameters/sev_snp`},
	"IPv6":                    {probe: `ip -6 addr show dev lo | grep ::1`},
	"no IP forwarding":        {probe: `grep -x 0 /proc/sys/net/ipv4/ip_forward`},
	"port 8099 free":          {probe: `[ -z "$(ss -Hltn sport = :8099)" ]`},
	"port 4318 free":          {probe: `[ -z "$(ss -Hltn sport = :4318)" ]`},

	"no staged network":         {probe: `[ ! -e /etc/network/interfaces.new ]`},
	"interfaces.d in use":       {probe: `grep '^source.* /etc/network/interfaces.d' /etc/network/interfaces`},
	"no HTTP proxy":             without("^http_proxy", "datacenter.cfg"),
	"no custom certificate":     without(".", "local/pveproxy-ssl.pem"),
	"no users, groups or pools": without("^(?!user:root@pam:).", "user.cfg"),
	"no further realms":         without("^(ldap|ad|openid):", "domains.cfg"),
	"no backup jobs":            without("^vzdump:", "jobs.cfg"),
	"no firewall rules":         without(".", "firewall/cluster.fw local/host.fw"),
	"no HA rules or groups":     without(".", "ha/rules.cfg ha/groups.cfg"),
	"no mappings":               without(".", "mapping/*.cfg"),
	"no metric servers":         without(".", "status.cfg"),
	"no SDN zones":              without(".", "sdn/zones.cfg"),
	"default notifications":     without(".", "notifications.cfg"),
	"no [osd] in ceph.conf":     without(`^\[osd\]`, "ceph.conf"),

	"a first node that is first by name": {
		first: true, probe: `[ "nodes/$(ls /etc/pve/nodes | head -n 1)" = "$(readlink /etc/pve/local)" ]`,
	},
	"a manager on the first node, without alerts": {
		first: true, probe: `ls -d /var/lib/ceph/mgr/ceph-*; ceph mgr module ls -f json | grep '"name":"alerts"'`,
	},
	"clean Ceph on three hosts": {
		first: true,
		probe: `[ "$(ceph osd tree up | grep -c ' host ')" -ge 3 ]; [ -z "$(ceph health detail | grep 'PG_\|_FLAGS')" ]`,
	},
	// Each node brings them up at the same time, and must hear another.
	"spare NICs on one switch": {
		name: "nic1",
		probe: `for nic in $(` + spareNICs + `); do (
			was=$(ip -o link show dev $nic up); ip link set $nic up; sleep 5
			heard=$(ping -6 -w 5 ff02::1%$nic | grep -o 'from [^ ]*' | sort -u | wc -l)
			[ -n "$was" ] || ip link set $nic down
			[ "$heard" -lt 2 ] || echo $nic
		) & done | sort`,
	},
}

// implied are needs that a script has by using a name.
var implied = map[string]string{
	"pve2": "two nodes", "192.0.2.12": "two nodes", "pve3": "three nodes", "vmbr0": "bridge", "local-lvm": "disk storage",
	"shared-disks": "shared storage",

	`task "user`:          "no users, groups or pools",
	`task "acl"`:          "no users, groups or pools",
	`task "pool"`:         "no users, groups or pools",
	`task "role"`:         "no users, groups or pools",
	`task "realm"`:        "no further realms",
	`task "backup_job"`:   "no backup jobs",
	`task "firewall"`:     "no firewall rules",
	`task "ha_`:           "no HA rules or groups",
	`task "mapping_`:      "no mappings",
	`task "notification_`: "default notifications",
	`task "certificate"`:  "no custom certificate",
	`task "network"`:      "no staged network",
	`task "sdn_apply"`:    "no staged network",
	"/cluster/sdn/":       "no SDN zones",
	"/cluster/metrics/":   "no metric servers",
}

// newSiteFor builds a lab that has what a script needs.
func newSiteFor(t *testing.T, wanted []string) *site {
	t.Helper()
	return newFittedSite(t, 2, wanted, func(*lab.Spec, *lab.Formed) {})
}

// newFittedSite adds what a script needs to a lab that has at least some nodes, and a base.
func newFittedSite(t *testing.T, nodes int, wanted []string, base fitting) *site {
	t.Helper()
	for _, name := range wanted {
		_, known := needs[name]
		require.True(t, known || strings.HasPrefix(name, "lab: "), "there is no need %q", name)
		nodes = max(nodes, needs[name].nodes)
	}
	var hosts []lab.HostSpec
	s := newSiteWith(t, 0, nodes, func(spec *lab.Spec, f *lab.Formed) {
		base(spec, f)
		for _, name := range wanted {
			if form := needs[name].form; form != nil {
				form(spec, f)
			}
			for i := range spec.Hosts {
				if fit := needs[name].fit; fit != nil {
					fit(&spec.Hosts[i], f)
				}
			}
		}
		hosts = spec.Hosts
	})
	for _, name := range wanted {
		if start := needs[name].start; start != nil {
			start(s, hosts)
		}
	}
	return s
}

// systemDisk is the disk of a VM that obeys a shutdown. Its boot sector does nothing else, on QEMU's default machine.
func systemDisk() string {
	const code = "\x66\xb8\x40\x0b\x00\x80\xba\xf8\x0c\x66\xef" + // select the ACPI base register of the PCI device 0:1.3
		"\xb2\xfc\xed\x24\xc0\x89\xc2" + // read the base port into dx
		"\x42\x42\xb8\x00\x01\xef\x4a\x4a" + // enable the power button's event
		"\xfb\xf4\xed\xf6\xc4\x01\x74\xf8" + // sleep until its status bit is set
		"\x83\xc2\x04\xb8\x00\x20\xef\xeb\xfe" // power off
	disk := make([]byte, 1<<20)
	copy(disk, code)
	copy(disk[510:], "\x55\xaa")
	return string(disk)
}
