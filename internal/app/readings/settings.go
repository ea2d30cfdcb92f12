package readings

import (
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// Plugins and admins add their own settings to some files, and can call a password anything. In those files, a setting
// keeps its value only if its name is known.
var (
	storageSettings = knownSettings{
		line: indentedSetting,
		names: lazy.Compile(`^(base|blocksize|bwlimit|content(-dirs)?|create-(base-path|subdirs)|data-pool|datastore|disable|export|fingerprint|` +
			`format|fs-name|fuse|is_mountpoint|iscsiprovider|krbd|max-protected-backups|maxfiles|mkdir|monhost|mountpoint|namespace|nodes|path|` +
			`pool|port|portals?|preallocation|prune-backups|saferemove|server2?|share|shared|smbversion|snapshot-as-volume-chain|sparse|subdir|` +
			`subsysnqn|tagged_only|target|thinpool|transport|vgname|volume)$`),
	}
	jobSettings = knownSettings{
		line:  indentedSetting,
		names: lazy.Compile(`^(all|bwlimit|compress|dow|enabled|exclude|fleecing|mode|node|pool|prune-backups|remove|schedule|starttime|storage|vmid)$`),
	}
	datacenterSettings = knownSettings{
		line:  lazy.Compile(`^(\s*([\w-]+):\s*)(\S.*)`),
		names: lazy.Compile(`^(cat|bwlimit|console|crs|fencing|ha|keyboard|language|mac_prefix|max_workers|migration\w*|next-id|replication|tag-style)$`),
	}
	cephSettings = knownSettings{
		line:  lazy.Compile(`^(\s*([^=]+?)\s*=\s*)(\S.*)`),
		names: lazy.Compile(`^(auth.\w+.required|(cluster|public).(network|addr)|fsid|host|mon.host|ms.bind.ipv[46]|(mds.standby|osd.pool|osd.crush).*)$`),
	}
	interfaceSettings = knownSettings{
		line: lazy.Compile(`^(conf \s*([\w-]+)\s+)(\S.*)`),
		names: lazy.Compile(`^(auto|allow-\S+|iface|source(-directory)?|address\S*|netmask|broadcast|gateway|pointopoint|mtu|hwaddress|slaves|` +
			`(pre-|post-)?(up|down)|(bridge|bond|vlan|vxlan|ovs|link|ip6?|mstpctl)[-_]\S+|vrf\S*|MASKED)$`),
	}

	indentedSetting = lazy.Compile(`^(\s+(\S+)\s+)(\S.*)`)
	// switchValue is a value that is too short to be a password.
	switchValue = lazy.Compile(`^(\d{1,3}|yes|no|on|off|true|false)\s*$`)
)

type knownSettings struct {
	// line has three groups: all that precedes the value, the name, and the value.
	line, names *lazy.Regexp
}

// maskOthers masks the value in a line, unless the line has a known setting.
func (k knownSettings) maskOthers(line string) string {
	m := k.line.FindStringSubmatch(line)
	if m == nil || k.names.MatchString(m[2]) || switchValue.MatchString(m[3]) {
		return line
	}
	return m[1] + masked
}

var (
	// kernelLine matches a line with parameters of the kernel or of a module.
	kernelLine      = lazy.Compile(`^\|?\s*(cmdline|grub|linux\w*|options)\s|GRUB_CMDLINE|^\|root=`)
	kernelParameter = lazy.Compile(`([a-z][\w.-]*)=([^\s"']+)`)
	knownParameter  = lazy.Compile(`^(root\w*|boot|initrd|console|resume|video|net\.\S+|ifname|\w*iommu|pci\w*|\S*ids|\w*hugepages\w*|mitigations|` +
		`zfs\S+|\S*blacklist|crashkernel|systemd\.(unit|mask))$`)
)

// maskKernelParameters masks the values of unknown parameters. A boot from the network or from an encrypted disk may get a password this way.
func maskKernelParameters(line string) string {
	if !kernelLine.MatchString(line) {
		return line
	}
	return kernelParameter.ReplaceAllStringFunc(line, func(parameter string) string {
		name, value, _ := strings.Cut(parameter, "=")
		if knownParameter.MatchString(name) || switchValue.MatchString(value) {
			return parameter
		}
		return name + "=" + masked
	})
}

var (
	// cronLine has a variable's name or a job's schedule as its first group.
	cronLine   = lazy.Compile(`^(\s*(?:\w+\s*=|@\w+|[\d*]\S*(?:\s+\S+){4}))(.*)`)
	backupWord = lazy.Compile(`^(root|vzdump|\d{1,9}|--[a-z-]+)$`)
)

// maskCronLine keeps a backup's guests and known options. Admins add other commands, such as the ping of a monitor.
func maskCronLine(line string) string {
	m := cronLine.FindStringSubmatch(line)
	if m == nil {
		return line
	}
	previous := ""
	return m[1] + shellWord.ReplaceAllStringFunc(m[2], func(word string) string {
		option, isValue := strings.CutPrefix(previous, "--")
		previous = word
		if backupWord.MatchString(word) || (isValue && jobSettings.names.MatchString(option)) {
			return word
		}
		return masked
	})
}
