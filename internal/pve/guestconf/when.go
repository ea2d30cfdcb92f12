package guestconf

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// When says when a change takes effect.
type When string

// The times, as a plan words them.
const (
	Now         When = "at once"
	NextStart   When = "at the next start"
	NewInstance When = "at the next start, with new SSH host keys: cloud-init sees a new instance"
	Overridden  When = "no effect: a cloud-init snippet replaces it"
)

// hot are the families that a running guest always takes at once (qemu-server 9.2.6 and pve-container 6.1.10,
// vmconfig_hotplug_pending). A container's host name is stored at once, but set inside it at a start.
var hot = map[guest.Kind][]string{
	"": strings.Fields("description hookscript onboot protection startup tags cpulimit cpuunits"),
	guest.VM: strings.Fields(`name migrate_downtime migrate_speed shares vmstatestorage
		ciuser cipassword ciupgrade citype cicustom sshkeys nameserver searchdomain ipconfig`),
	guest.CT: strings.Fields("cores memory swap net"),
}

// features are the words of the option hotplug that a family of a VM needs.
var features = map[string]string{
	"net": "network", "scsi": "disk", "virtio": "disk", "usb": "usb", "tablet": "usb", "vcpus": "cpu", "memory": "memory",
}

// when is the time at which a key takes its new properties, which are nil for a deletion.
func (c *comparison) when(key string, to properties) When {
	from := formatOf(c.have.Kind, key).parse(c.have.Current[key])
	changed := c.differences(key, from, to)
	if c.env.Fresh || len(changed) == 0 && key != "cipassword" {
		return Now
	}
	if when := c.instance(key, changed); when != "" {
		return when
	}
	name := family(key)
	switch {
	case !c.env.Running, slices.Contains(hot[""], name), slices.Contains(hot[c.have.Kind], name),
		c.have.Kind == guest.VM && c.plugs(name, from, to, changed),
		c.have.Kind == guest.CT && len(from) == 0 && (name == "mp" || name == "dev" && c.env.Major >= 9):
		return Now
	}
	return NextStart
}

// plugs reports whether a running VM takes a change.
func (c *comparison) plugs(name string, from, to properties, changed []string) bool {
	edited := len(from) > 0 && len(to) > 0
	switch {
	case name == "balloon":
		return (from[""] == "0") == (to[""] == "0")
	case name == "agent":
		return edited && slices.Equal(changed, []string{"fstrim_cloned_disks"})
	case name == "hotplug":
		return !strings.Contains(from[""]+to[""], "cpu") && !strings.Contains(from[""]+to[""], "memory")
	case name == "net" && edited && !touches(changed, replugs[guest.VM]) && from["bridge"] != "" && to["bridge"] != "":
		return true
	case edited && slices.Contains(families["disk"], name):
		return to["media"] == "cdrom" || !touches(changed, "aio discard iothread queues product cache ssd vendor ro")
	case name == "usb" && !slices.Contains(strings.Fields("l26 win8 win10 win11"), c.have.Current["ostype"]):
		return false
	}
	return slices.Contains(c.elements("hotplug", cmp.Or(c.have.Current["hotplug"], "1")), features[name])
}

// parts are the generated parts of cloud-init's data that each family goes into. The instance ID is a hash of both.
var parts = map[string][]string{
	"name": {"user"}, "ciuser": {"user"}, "cipassword": {"user"}, "sshkeys": {"user"}, "ciupgrade": {"user"},
	"searchdomain": {"user", "network"}, "citype": {"user", "network"}, "nameserver": {"network"}, "ipconfig": {"network"},
}

// instance is when cloud-init applies a change; "" if it does not see it.
func (c *comparison) instance(key string, changed []string) When {
	if c.have.Kind != guest.VM || config.Bool(c.have.Current["template"]) || c.have.cloudInitDrive() == "" && !c.want.cloudInit {
		return ""
	}
	snippets, into := config.ParseProperties(c.after("cicustom"), ""), parts[family(key)]
	generated := slices.ContainsFunc(into, func(part string) bool { return snippets[part] == "" })
	switch {
	case key == "cicustom" && slices.Contains(changed, "meta"):
		return NewInstance
	case key == "cicustom" && slices.Equal(changed, []string{"vendor"}):
		return NextStart
	case key == "cicustom":
	case family(key) == "net": // the network data has the MAC address of each interface with addresses
		if !slices.Contains(changed, "macaddr") && c.have.Current[key] != "" || c.after(ipconfigOf(key)) == "" ||
			snippets["network"] != "" || snippets["meta"] != "" {
			return ""
		}
	case into == nil, key == "name" && !generated:
		return ""
	case !generated:
		return Overridden
	}
	if snippets["meta"] != "" {
		return NextStart
	}
	return NewInstance
}

// staleOnDrive reports whether cloud-init has yet to see a change of a key. Proxmox VE also records changes that do not
// reach its data, such as that of an interface's bridge.
func (c *comparison) staleOnDrive(key string) bool {
	old, recorded := c.have.CloudInit[key]
	if !recorded && !slices.Contains(split(c.have.CloudInit["added"]), key) || c.have.cloudInitDrive() == "" {
		return false
	}
	f := formatOf(c.have.Kind, key)
	changed := c.differences(key, f.parse(old), f.parse(c.have.Current[key]))
	when := c.instance(key, changed)
	return len(changed) > 0 && (when == NextStart || when == NewInstance)
}
