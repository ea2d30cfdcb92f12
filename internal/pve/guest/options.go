package guest

import (
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// option says what some options of a config mean for a move. A row with nothing but keys is harmless whatever its
// value, and its lines are not read from the node.
type option struct {
	// keys are separated by spaces. # stands for a number, and a final * for any rest.
	keys string
	// parts are the sub-options of a property string, the one that may stand without its name first. Any other is unknown.
	parts string
	// ties finds what the option asks of a node.
	ties func(setting)
	// read marks options that Parse needs for other reasons: memory, bridges, volumes, devices and processor.
	read bool
	// opaque options can do anything. Their values may be secret, and stay on the node.
	opaque bool
}

const driveParts = `file volume media snapshot cache format size backup replicate rerror werror aio discard detect_zeroes
	serial shared iothread product vendor model queues ro scsiblock ssd wwn efitype pre-enrolled-keys ms-cert version
	cyls heads secs trans bps* mbps* iops*`

// knownOptions lists every option of qemu-server 9.2.6 and pve-container 6.1.10. What is not in it counts as unknown; that
// includes the raw keys that LXC 3 removed.
var knownOptions = map[Kind]optionTable{
	VM: newOptionTable(
		option{keys: `acpi agent allow-ksm autostart balloon bios boot bootdisk cipassword citype ciupgrade ciuser cpulimit
			cpuunits description freeze hotplug ipconfig# keephugepages keyboard localtime migrate_downtime migrate_speed
			nameserver numa ostype parent protection reboot running-nets-host-mtu runningcpu runningmachine scsihw searchdomain
			shares snapstate snaptime spice_enhancements sshkeys startdate tablet tdf vcpus vmgenid vmstatestorage watchdog`},
		option{keys: "name tags lock template onboot startup smbios1 meta vmstate delete", read: true},

		// The target needs as many CPUs, the same architecture, KVM, memory, and a QEMU that is not older.
		option{keys: "cores sockets smp kvm arch", read: true},
		option{keys: "memory", parts: "current"},
		option{keys: "machine", parts: "type viommu aw-bits enable-s3 enable-s4"},
		option{keys: "cpu", parts: "cputype reported-model hidden hv-vendor-id flags guest-phys-bits phys-bits level", ties: cpuFeatures},
		option{keys: "affinity", ties: anyCPU},
		option{keys: "numa#", parts: "cpus memory hostnodes policy", ties: func(s setting) { s.numaNodes(s.parts["hostnodes"]) }},
		option{keys: "hugepages", ties: hugePages},

		// It needs the storages, bridges and files.
		option{keys: "ide# sata# scsi# virtio# efidisk# tpmstate# unused# cdrom", parts: driveParts, ties: drive},
		option{keys: "net#", ties: cardMTU, parts: `model macaddr bridge queues rate tag trunks firewall link_down mtu host-tunnel
			e1000 e1000-82540em e1000-82544gc e1000-82545em e1000e i82551 i82557b i82559er ne2k_isa ne2k_pci pcnet rtl8139 virtio vmxnet3`},
		option{keys: "hookscript", ties: func(s setting) { s.tie(needSnippet, s.value) }},
		option{keys: "cicustom", parts: "user meta network vendor", ties: cloudInitSnippets},
		option{keys: "rng0", parts: "source max_bytes period", ties: entropySource},
		option{keys: "audio0", parts: "device driver"},

		// Devices of the node keep it there, unless a mapping provides them.
		option{keys: "hostpci#", ties: romFile, parts: `host mapping rombar romfile pcie x-vga legacy-igd mdev vendor-id device-id
			sub-vendor-id sub-device-id driver`},
		option{keys: "usb#", parts: "host mapping usb3"},
		option{keys: "virtiofs#", parts: "dirid cache direct-io expose-xattr expose-acl"},
		option{keys: "serial# parallel# ivshmem amd-sev intel-tdx hostpci hostusb", read: true},
		option{keys: "vga", parts: "type memory clipboard", ties: display},
		option{keys: "args", opaque: true},
	),
	CT: newOptionTable(
		option{keys: `cmode console cpulimit cpuunits debug description entrypoint env nameserver ostype parent protection
			searchdomain snapstate snaptime swap timezone tty unprivileged`},
		// A container takes the cores that a node has.
		option{keys: "hostname tags lock template onboot startup memory cores arch meta delete", read: true},
		option{keys: "features", parts: "mount nesting keyctl fuse mknod force_rw_sys"},
		option{keys: "rootfs mp# unused#", ties: drive, parts: "volume mp size acl mountoptions idmap ro quota replicate shared backup keepattrs"},
		option{keys: "net#", ties: cardMTU, parts: "name type bridge hwaddr mtu ip gw ip6 gw6 firewall tag trunks rate link_down host-managed"},
		option{keys: "hookscript", ties: func(s setting) { s.tie(needSnippet, s.value) }},
		option{keys: "dev#", parts: "path mode uid gid deny-write", ties: func(s setting) { s.device(s.parts["path"], needPath) }},

		// Raw keys of LXC. A rule for devices only permits; the mount entry is what brings one in.
		option{keys: `lxc.apparmor.allow_incomplete lxc.apparmor.allow_nesting lxc.apparmor.raw lxc.arch lxc.autodev lxc.cap.drop
			lxc.cap.keep lxc.devtty.dir lxc.environment lxc.environment.* lxc.group lxc.hook.clone lxc.hook.destroy lxc.hook.start
			lxc.hook.version lxc.init.* lxc.kmsg lxc.log.level lxc.mount.auto lxc.prlimit.* lxc.pty.max lxc.seccomp.notify.cookie
			lxc.selinux.context lxc.signal.* lxc.start.* lxc.sysctl.* lxc.tty.max lxc.uts.name
			lxc.cgroup.devices.* lxc.cgroup.memory.* lxc.cgroup.cpu.* lxc.cgroup.pids.* lxc.cgroup.hugetlb.*
			lxc.cgroup2.devices.* lxc.cgroup2.memory.* lxc.cgroup2.cpu.* lxc.cgroup2.pids.* lxc.cgroup2.hugetlb.*
			lxc.net.#.flags lxc.net.#.name lxc.net.#.hwaddr lxc.net.#.mtu lxc.net.#.l2proxy lxc.net.#.ipv4.* lxc.net.#.ipv6.*
			lxc.net.#.veth.* lxc.net.#.vlan.* lxc.net.#.macvlan.* lxc.net.#.ipvlan.*`},
		option{keys: "lxc.mount.entry", ties: mountEntry},
		option{keys: "lxc.idmap", ties: idMap},
		option{keys: "lxc.cgroup.cpuset.cpus lxc.cgroup2.cpuset.cpus", ties: allCPUs},
		option{keys: "lxc.cgroup.cpuset.mems lxc.cgroup2.cpuset.mems", ties: func(s setting) { s.numaNodes(s.value) }},
		option{keys: "lxc.net.#.link", ties: func(s setting) { s.tie(needInterface, s.value) }},
		option{keys: "lxc.net.#.type", ties: physicalCard},
		option{keys: "lxc.apparmor.profile", ties: appArmorProfile},
		option{keys: "lxc.include", ties: include},
		option{keys: "lxc.log.file lxc.console.logfile", ties: logFile},
		option{ties: hostFile, keys: `lxc.console.path lxc.rootfs.mount lxc.seccomp.profile lxc.net.#.script.up lxc.net.#.script.down
			lxc.hook.autodev lxc.hook.pre-start lxc.hook.pre-mount lxc.hook.mount lxc.hook.stop lxc.hook.post-stop`},
		option{keys: "lxc.mount.fstab lxc.seccomp.notify.proxy lxc.cgroup.blkio.* lxc.cgroup2.io.*", opaque: true},
	),
}

// knownSections are the sections besides snapshots and pending changes. Proxmox VE removes fleecing images before a move.
var knownSections = []string{"special:cloudinit", "special:fleecing"}

func (o option) needed() bool { return o.read || o.parts != "" || o.ties != nil }

// optionTable finds options by their keys.
type optionTable struct {
	rows  []option
	exact map[string]int // by key, with # in place of its number
	open  map[string]int // by the text before the *
	parts []*lazy.Regexp
}

func newOptionTable(rows ...option) optionTable {
	t := optionTable{rows: rows, exact: map[string]int{}, open: map[string]int{}}
	for i, row := range rows {
		for key := range strings.FieldsSeq(row.keys) {
			if prefix, open := strings.CutSuffix(key, "*"); open {
				t.open[prefix] = i
			} else {
				t.exact[key] = i
			}
		}
		t.parts = append(t.parts, lazy.Compile("^("+keyPattern(strings.Fields(row.parts))+")$"))
	}
	return t
}

var keyNumber = lazy.Compile(`^([a-z]+|lxc\.net\.)[0-9]+(\.|$)`)

// find returns the row of a key; -1 if it is unknown.
func (t optionTable) find(key string) int {
	if i, ok := t.exact[key]; ok {
		return i
	}
	if !strings.HasPrefix(key, "lxc.cgroup2") {
		key = keyNumber.ReplaceAllString(key, "$1#$2")
	}
	if i, ok := t.exact[key]; ok {
		return i
	}
	for prefix, i := range t.open {
		if strings.HasPrefix(key, prefix) {
			return i
		}
	}
	return -1
}

// keyPattern is an extended regular expression for keys of the table.
func keyPattern(keys []string) string { return wildcards.Replace(strings.Join(keys, "|")) }

var wildcards = strings.NewReplacer(".", "[.]", "#", "[0-9]+", "*", "[^:= ]*")

// ConfigsCommand prints all guests' configs as ParseConfigs reads them. Harmless options stay on the node, except for
// those that match also, an extended regular expression: that keeps the answer for thousands of guests short.
// Of opaque and unknown options, and of harmless pending changes, only the names leave it.
func ConfigsCommand(also string) string { return configsCommand(also, "*") }

// configsCommand is ConfigsCommand for some nodes, which are shell words.
func configsCommand(also string, nodes ...string) string {
	var files string
	for _, node := range nodes {
		files += " /etc/pve/nodes/" + node + "/qemu-server/*.conf /etc/pve/nodes/" + node + "/lxc/*.conf"
	}
	needed, harmless := map[string]bool{}, map[string]bool{}
	for _, table := range knownOptions {
		for _, row := range table.rows {
			for key := range strings.FieldsSeq(row.keys) {
				if row.needed() {
					needed[key] = true
				} else if !row.opaque {
					harmless[key] = true
				}
			}
		}
	}
	whole := strings.TrimSuffix(keyPattern(slices.Sorted(maps.Keys(needed)))+"|"+also, "|")
	return `sh -c 'head -v -n 100000` + files + ` 2>/dev/null | sed -nE` +
		` -e "/^(` + whole + `) *[:=]/{p;d;}"` +
		` -e "/^[[](PENDING|pve:pending)]/,/^(==> |[[])/!{/^(` + keyPattern(slices.Sorted(maps.Keys(harmless))) + `) *[:=]/d;}"` +
		` -e "/^(==> |[[])/{p;d;}"` +
		` -e "s/^([a-z][a-z0-9_.-]*) *[:=].*/\\1: ` + withheld + `/p"; :'`
}

// commandLines matches the options that are otherwise harmless, but take a command, an environment or encoded text.
var commandLines = lazy.Compile(`^(description|entrypoint|env|smbios1|lxc\.(environment(\..*)?|init\.cmd|hook\..*|net\.\d+\.script\..*))$`)

// IsFreeText reports whether the value of a known option may hide a password.
func IsFreeText(kind Kind, key string) bool {
	table := knownOptions[kind]
	row := table.find(key)
	return row >= 0 && key != "lxc.hook.version" && (table.rows[row].opaque || commandLines.MatchString(key))
}

// withheld stands for the value of an option that is not passed on.
const withheld = "?"

// ReduceLine gives what a decision needs of a line of a config, without free text. ok is false if it needs nothing.
func ReduceLine(kind Kind, line string) (key, value string, ok bool) {
	if key, value, ok = cutOption(line); !ok {
		return "", "", false
	}
	var g Guest
	g.Kind = kind
	g.judge(key, value, false)
	if slices.ContainsFunc(g.Ties, func(t Tie) bool { return t.need == needUnknown && t.Option == key }) {
		return key, withheld, true
	}
	table := knownOptions[kind]
	return key, value, table.rows[table.find(key)].needed()
}
