package guestconf

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

type properties = map[string]string

// format is how Proxmox VE reads the options of one family, such as scsi for scsi0 to scsi30.
type format struct {
	// slots is the number of devices of the family; 0 for a single option.
	slots int
	// props says that it is a property string, and bare which key may be left out.
	props bool
	bare  string
	// unset are the values of properties that are not set. A plain value has the key "".
	unset properties
	// aliases are other names of properties.
	aliases properties
	// separator joins the elements of a list.
	separator string
	// exact values are never a number or a flag.
	exact      bool
	drive, nic bool
}

func plain(unset string) format { return format{unset: properties{"": unset}} }

func props(bare, unset string) format {
	return format{props: true, bare: bare, unset: config.ParseProperties(unset, "")}
}

func slots(n int, f format) format {
	f.slots = n
	return f
}

func drive(n int, bare, unset string) format {
	f := slots(n, props(bare, unset))
	f.drive, f.aliases = true, properties{"volume": bare}
	for _, limit := range []string{"bps_rd", "bps_wr", "iops_rd", "iops_wr"} {
		f.aliases[limit+"_length"] = limit + "_max_length"
	}
	return f
}

func nic(bare string) format {
	f := slots(32, props(bare, "firewall=0,link_down=0,tag=0,type=veth"))
	f.nic, f.aliases = true, properties{"hwaddr": "macaddr"}
	return f
}

const diskUnset = "media=disk,backup=1,replicate=1,discard=0,iothread=0,ssd=0,ro=0,shared=0,snapshot=0"

// formats follow qemu-server 9.2.6 and pve-container 6.1.10. Kind "" has what both share.
var formats = map[guest.Kind]map[string]format{
	"": {
		"description": {exact: true}, "tags": {separator: ";", exact: true}, "startup": props("order", ""),
		"onboot": plain("0"), "protection": plain("0"), "cpulimit": plain("0"),
		"nameserver": {separator: " "}, "searchdomain": {separator: " "},
	},
	guest.VM: {
		"name": {exact: true}, "ciuser": {exact: true}, "sshkeys": {exact: true}, "args": {exact: true},
		"cores": plain("1"), "sockets": plain("1"), "numa": plain("0"), "kvm": plain("1"), "acpi": plain("1"),
		"tablet": plain("1"), "bios": plain("seabios"), "ostype": plain("other"), "scsihw": plain("lsi"),
		"ciupgrade": plain("1"), "hotplug": {separator: ",", unset: properties{"": "disk,network,usb"}},
		"memory": props("current", "current=512"), "cpu": props("cputype", "cputype=kvm64"),
		"agent": props("enabled", "enabled=0,fstrim_cloned_disks=0,type=virtio"), "boot": props("legacy", ""),
		"machine": props("type", "type=pc"), "vga": props("type", ""), "watchdog": props("model", ""),
		"cicustom": props("", ""), "smbios1": props("", ""), "rng": slots(1, props("source", "")),
		"ipconfig": slots(32, props("", "")), "net": nic("model"), "virtiofs": slots(10, props("dirid", "")),
		"hostpci": slots(16, props("host", "pcie=0,rombar=1,x-vga=0")), "usb": slots(14, props("host", "usb3=0")),
		"scsi": drive(31, "file", diskUnset), "virtio": drive(16, "file", diskUnset),
		"sata": drive(6, "file", diskUnset), "ide": drive(4, "file", diskUnset), "unused": drive(256, "file", ""),
		"efidisk": drive(1, "file", "pre-enrolled-keys=0"), "tpmstate": drive(1, "file", "version=v1.2"),
	},
	guest.CT: {
		"hostname": {exact: true}, "env": {exact: true}, "memory": plain("512"), "swap": plain("512"),
		"unprivileged": plain("0"), "features": props("", "nesting=0,keyctl=0,fuse=0,mknod=0,force_rw_sys=0"),
		"net": nic(""), "dev": slots(256, props("path", "")), "unused": drive(256, "volume", ""),
		"rootfs": drive(0, "volume", "ro=0,replicate=1,shared=0,quota=0"),
		"mp":     drive(256, "volume", "backup=0,ro=0,replicate=1,shared=0,quota=0"),
	},
}

func family(key string) string { return strings.TrimRight(key, "0123456789") }

func formatOf(kind guest.Kind, key string) format {
	for _, name := range []string{key, family(key)} {
		if f, ok := formats[kind][name]; ok {
			return f
		}
	}
	return formats[""][key]
}

// parse takes a value apart, with one spelling for each property.
func (f format) parse(text string) properties {
	if text == "" {
		return properties{}
	}
	if !f.props {
		return properties{"": text}
	}
	p := properties{}
	for name, value := range config.ParseProperties(text, f.bare) {
		switch {
		case f.nic && f.bare != "" && isModel(name):
			p["model"], p["macaddr"] = name, value
		case f.drive && name == "discard":
			p[name] = config.Flag(strings.Replace(value, "ignore", "0", 1))
		default:
			p[cmp.Or(f.aliases[name], name)] = value
		}
	}
	return p
}

func isModel(name string) bool {
	return slices.ContainsFunc([]string{"virtio", "e1000", "i8255", "ne2k", "pcnet", "rtl8139", "vmxnet3"},
		func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// print is the inverse of parse.
func (f format) print(p properties) string {
	if !f.props {
		return p[""]
	}
	p = maps.Clone(p)
	maps.DeleteFunc(p, func(name, value string) bool { return value == "" || f.nic && name == "tag" && value == "0" })
	first := p[f.bare]
	if f.bare == "order" || strings.Contains(first, "=") {
		return config.FormatProperties(p, f.bare)
	}
	delete(p, f.bare)
	if mac := p["macaddr"]; f.nic && mac != "" {
		delete(p, "macaddr")
		if first == "" {
			p["hwaddr"] = mac
		} else {
			first += "=" + mac
		}
	}
	if word := (properties{"1": "on", "0": "ignore"})[p["discard"]]; f.drive && word != "" {
		p["discard"] = word
	}
	return strings.Trim(first+","+config.FormatProperties(p), ",")
}

// pinned is how the machine types begin that Proxmox VE stores for Windows, which gets a fixed version.
var pinned = map[string]string{"q35": "pc-q35-", "pc": "pc-i440fx-"}

// same reports whether a property, or with the name "" a plain value, is as wanted. An empty want must not be set.
func (c *comparison) same(key, name, have, want string) bool {
	f := formatOf(c.have.Kind, key)
	if want == "" || have == want {
		return have == want
	}
	have = cmp.Or(have, f.unset[name])
	switch {
	case key == "sshkeys":
		return slices.Equal(lines(config.DecodeText(have)), lines(config.DecodeText(want)))
	case f.separator != "":
		return slices.Equal(c.elements(key, have), c.elements(key, want))
	case key == "vmgenid" && want == "1": // asks for a random one
		return have != "" && have != "0"
	case key == "machine" && pinned[want] != "" && c.windows():
		return have == want || strings.HasPrefix(have, pinned[want])
	case name == "macaddr":
		return strings.EqualFold(have, want)
	case f.exact:
		return have == want
	}
	return config.Flag(have) == config.Flag(want) || have == config.Number(want)
}

// elements are those of a list, in the form that Proxmox VE tells apart.
func (c *comparison) elements(key, text string) []string {
	style := config.ParseProperties(c.env.TagStyle, "")
	switch {
	case key == "hotplug" && text == "1":
		return split(formats[guest.VM][key].unset[""])
	case key == "hotplug":
		return config.SplitList(text)
	case key != "tags":
		return split(text)
	case !config.Bool(style["case-sensitive"]):
		text = strings.ToLower(text)
	}
	if style["ordering"] != "config" {
		return config.SplitList(text)
	}
	return lists.AppendNew([]string(nil), split(text)...)
}

func split(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(",; ", r) })
}

// lines are those that are not empty, without blanks around them.
func lines(text string) (all []string) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" {
			all = append(all, line)
		}
	}
	return all
}
