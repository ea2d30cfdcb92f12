package guest

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// The options of qemu-server 9.2.6 and pve-container 6.1.10. A word is NAME or NAME:TYPE; NAME*N stands for NAME0 to
// NAME(N-1). A type is b (boolean), i (integer, with a range), a format, or words between bars.
const (
	guestOptions = `onboot:b protection:b template:b description hookscript tags:tags startup:startup cpulimit searchdomain
		nameserver unused*256 lock `
	vmOptions = guestOptions + `acpi:b allow-ksm:b autostart:b ciupgrade:b freeze:b keephugepages:b kvm:b localtime:b numa:b
		reboot:b tablet:b tdf:b balloon:i0 cores:i1 cpuunits:i1-262144 migrate_speed:i0 shares:i0-50000 smp:i1 sockets:i1 vcpus:i1
		affinity agent:agent amd-sev arch args audio0 boot bootdisk cdrom:drive cicustom cipassword ciuser cpu hotplug hugepages
		intel-tdx ivshmem keyboard machine memory:memory migrate_downtime name:dns rng0 smbios1 spice_enhancements sshkeys:url
		startdate vga vmgenid vmstatestorage watchdog bios:seabios|ovmf citype:configdrive2|nocloud|opennebula
		ostype:other|wxp|w2k|w2k3|w2k8|wvista|win7|win8|win10|win11|l24|l26|solaris
		scsihw:lsi|lsi53c810|virtio-scsi-pci|virtio-scsi-single|megasas|pvscsi
		ide*4:drive sata*6:drive scsi*31:scsi virtio*16:virtio efidisk0:efi tpmstate0:tpm net*32:nic ipconfig*32:ipconfig
		hostpci*16 usb*14 serial*4 parallel*3 numa*8 virtiofs*10`
	ctOptions = guestOptions + `console:b debug:b unprivileged:b cores:i1-8192 cpuunits:i0-500000 memory:i16 swap:i0 tty:i0-6
		arch:amd64|i386|arm64|armhf|riscv32|riscv64 cmode:shell|console|tty entrypoint env features:features hostname:dns timezone
		ostype:debian|devuan|ubuntu|centos|fedora|opensuse|archlinux|alpine|gentoo|nixos|unmanaged
		rootfs:rootfs mp*256:mount net*32:veth dev*256`

	volumeProperties = `file volume size:size import-from format:raw|qcow|qed|qcow2|vmdk|cloop `
	driveProperties  = volumeProperties + `aio:native|threads|io_uring backup:b detect_zeroes:b discard:ignore|on media:cdrom|disk
		cache:none|writethrough|writeback|unsafe|directsync replicate:b rerror werror serial shared:b snapshot:b bps bps_rd bps_wr
		bps_rd_length bps_wr_length iops_rd_length iops_wr_length
		bps_max_length bps_rd_max_length bps_wr_max_length iops iops_rd iops_wr iops_max iops_rd_max iops_wr_max iops_max_length
		iops_rd_max_length iops_wr_max_length mbps mbps_rd mbps_wr mbps_max mbps_rd_max mbps_wr_max `
	rootProperties = `volume size:size acl:b idmap mountoptions quota:b replicate:b ro:b shared:b `
	nicModels      = "e1000|e1000-82540em|e1000-82544gc|e1000-82545em|e1000e|i82551|i82557b|i82559er|ne2k_isa|ne2k_pci|pcnet|rtl8139|virtio|vmxnet3"
	nicProperties  = `bridge firewall:b link_down:b rate tag:i1-4094 trunks `
)

// propertyFormats are property strings. The first word may be given without its name; one with ! is required.
var propertyFormats = map[string]string{
	"drive":    driveProperties + "model ssd:b wwn",
	"scsi":     driveProperties + "iothread:b product queues:i2 ro:b scsiblock:b ssd:b vendor wwn",
	"virtio":   driveProperties + "iothread:b ro:b",
	"efi":      volumeProperties + "efitype:2m|4m ms-cert pre-enrolled-keys:b",
	"tpm":      volumeProperties + "version:v1.2|v2.0",
	"nic":      "model:" + nicModels + " macaddr:mac mtu:i1-65520 queues:i0-64 " + nicProperties + strings.ReplaceAll(nicModels+"|", "|", ":mac "),
	"ipconfig": "- ip:cidr4 gw:ip4 ip6:cidr6 gw6:ip6",
	"agent":    "enabled:b freeze-fs:b freeze-fs-on-backup:b guest-fsfreeze:b fstrim_cloned_disks:b type:virtio|isa",
	"memory":   "current:i16",
	"startup":  "order:i0 up:i0 down:i0",
	"rootfs":   rootProperties,
	"mount":    rootProperties + "mp! backup:b keepattrs:b",
	"veth":     "- name! hwaddr:mac host-managed:b ip:cidr4 gw:ip4 ip6:cidr6 gw6:ip6 mtu:i64-65535 type:veth| " + nicProperties,
	"features": "- force_rw_sys:b fuse:b keyctl:b mknod:b mount nesting:b",
}

var plainFormats = map[string]func(string) string{
	"dns":   matching(`(?i)^([a-z0-9]([a-z0-9-]*[a-z0-9])?\.)*[a-z0-9]([a-z0-9-]*[a-z0-9])?$`, "value does not look like a valid DNS name"),
	"mac":   matching(`(?i)^[0-9a-f][02468ace](:[0-9a-f]{2}){5}$`, "value does not look like a valid unicast MAC address"),
	"size":  matching(`^\d+(\.\d+)?[KMGT]?$`, "value does not look like a valid disk size"),
	"tags":  matching(`(?i)^[,; ]*([a-z0-9_][a-z0-9_+.-]*([,; ]+|$))*$`, "invalid characters in tag"),
	"url":   matching(`^[-%a-zA-Z0-9_.!~*'()]*$`, "invalid urlencoded string"),
	"ip4":   addressOf(4, false),
	"ip6":   addressOf(6, false),
	"cidr4": addressOf(4, true, "dhcp", "manual"),
	"cidr6": addressOf(6, true, "dhcp", "manual", "auto"),
}

func matching(pattern, problem string) func(string) string {
	re := regexp.MustCompile(pattern)
	return func(value string) string {
		if re.MatchString(value) {
			return ""
		}
		return "invalid format - " + problem
	}
}

func addressOf(version int, prefix bool, words ...string) func(string) string {
	return func(value string) string {
		address, err := netip.ParseAddr(value)
		what := fmt.Sprintf("IPv%d address", version)
		if prefix {
			var p netip.Prefix
			p, err = netip.ParsePrefix(value)
			address, what = p.Addr(), fmt.Sprintf("ipv%d network configuration", version)
		}
		if slices.Contains(words, value) || err == nil && address.Is4() == (version == 4) {
			return ""
		}
		return "invalid format - value does not look like a valid " + what
	}
}

// options are parameters by name.
type options = map[string]pvetool.Option

// declare reads a list of options.
func declare(words string) options {
	out := options{}
	for word := range strings.FieldsSeq(words) {
		name, kind, _ := strings.Cut(word, ":")
		o := optionOf(kind)
		name, o.Required = strings.CutSuffix(name, "!")
		family, count, many := strings.Cut(name, "*")
		if !many {
			out[name] = o
		}
		for n := range integer(count) {
			out[family+strconv.Itoa(n)] = o
		}
	}
	return out
}

func optionOf(kind string) pvetool.Option {
	switch {
	case kind == "":
		return text
	case kind == "b":
		return flag
	case strings.Contains(kind, "|"):
		return pvetool.Option{Check: pvetool.OneOf(strings.Split(strings.TrimSuffix(kind, "|"), "|")...)}
	case plainFormats[kind] != nil:
		return pvetool.Option{Check: plainFormats[kind]}
	case propertyFormats[kind] != "":
		return pvetool.Option{Check: propertyCheck(kind), Keys: slices.Collect(maps.Keys(declare(propertyFormats[kind])))}
	}
	low, high, _ := strings.Cut(kind[1:], "-")
	return pvetool.Option{Kind: pvetool.Int, Check: pvetool.Between(integer(low), cmp.Or(integer(high), 1<<31-1))}
}

func integer(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}

func propertyCheck(format string) func(string) string {
	known := declare(propertyFormats[format])
	first, _, _ := strings.Cut(strings.Fields(propertyFormats[format])[0], ":")
	return func(value string) string {
		given := pvecfg.Properties(value)
		if bare := given[""]; bare != "" {
			if first == "-" {
				return "invalid format - value without key, but schema does not define a default key"
			}
			given[first] = bare
		}
		delete(given, "")
		for _, name := range slices.Sorted(maps.Keys(given)) {
			o, ok := known[name]
			_, problem := o.Normalise(given[name])
			if !ok {
				problem = "property is not defined in schema and the schema does not allow additional properties"
			}
			if problem != "" {
				return "invalid format - format error " + name + ": " + problem
			}
		}
		for name, o := range known {
			if o.Required && given[name] == "" {
				return "invalid format - format error " + name + ": property is missing and it is not optional"
			}
		}
		return ""
	}
}

var (
	schemas = sync.OnceValue(func() map[*kind]options { return map[*kind]options{vm: declare(vmOptions), ct: declare(ctOptions)} })
	// deviceProperties tell which properties of drives and network cards are booleans.
	deviceProperties = declare(strings.Join(slices.Collect(maps.Values(propertyFormats)), " "))
)

// schema is the options of a config.
func (k *kind) schema() options { return schemas()[k] }

// schemaWith is the options of a config and further parameters.
func (k *kind) schemaWith(words string) options {
	all := declare(words)
	maps.Copy(all, k.schema())
	return all
}
