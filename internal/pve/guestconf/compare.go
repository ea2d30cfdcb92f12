package guestconf

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// Edit is what makes a config as declared. Its parts are applied in the order of the fields.
type Edit struct {
	// Set, Delete and Secrets are the parameters of one call. Never send force with them.
	Set     map[string]string
	Delete  []string
	Secrets map[string]secret.String
	// Raw are all declared raw LXC keys, if one differs. The API cannot write them: see WithRaw.
	Raw    map[string][]string
	Resize []Resize
	// Then are the parameters of a second call, which corrects what Proxmox VE has left wrong so far: a boot order that
	// it has extended, or the old size of a disk.
	Then map[string]string
	// Appended are the CD-ROM drives in Set that extend a boot order which the site does not declare. Only Then knows
	// the old order, so nothing may come between them.
	Appended []string
	// Destroy are volumes that are unused after the first call. Deleting the key Config.Unused destroys each.
	Destroy []Volume

	// Fields describe all of it for the plan. They hold no secret.
	Fields []Field
	// Pending are declared keys that the config already has, but that wait for the next start.
	Pending []string
	// Unplugged are those of them that a running guest can take, so that their hot-plug has failed.
	Unplugged []string

	// rootMoves says how lxc.idmap takes the container's files away from its root user.
	rootMoves string
}

// Resize grows a volume. Its fields are the parameters of the call.
type Resize struct{ Disk, Size string }

// Volume is a volume and the slot of the block that names it.
type Volume struct{ Slot, ID string }

// Field is one difference. An empty Before or After is not set.
type Field struct {
	// Name is a key, or a key and a property: memory, net0.bridge.
	Name, Before, After string
	When                When
}

// Writes reports whether the first call has anything to do.
func (e Edit) Writes() bool { return len(e.Set)+len(e.Delete)+len(e.Secrets) > 0 }

// Empty reports whether the config is as declared. Keys may still be pending.
func (e Edit) Empty() bool { return len(e.Fields) == 0 }

// NeedsStart reports whether something declared takes effect only at the next start, once the edit is applied.
func (e Edit) NeedsStart() bool {
	return len(e.Pending) > 0 ||
		slices.ContainsFunc(e.Fields, func(f Field) bool { return f.When == NextStart || f.When == NewInstance })
}

// comparison builds an Edit.
type comparison struct {
	Edit
	have     Config
	want     Want
	env      Env
	refusals module.Refusals
}

// Compare returns the edit that gives a guest what is declared. With refusals, it must not be applied.
func Compare(have Config, want Want, env Env) (Edit, module.Refusals) {
	c := &comparison{have: have, want: want, env: env}
	c.Set, c.Then, c.Secrets = map[string]string{}, map[string]string{}, map[string]secret.String{}
	for _, key := range sorted(want.wishes) {
		switch w, f := want.wishes[key], formatOf(have.Kind, key); {
		case f.drive:
			c.drive(key, w)
		case w.gone():
			c.remove(key, "")
		case f.nic:
			c.nic(key, w)
		case key == "unprivileged" && have.Current["rootfs"] != "":
			c.privilege(w)
		default:
			c.update(key, w, nil)
		}
	}
	if have.Kind == guest.VM {
		c.cloudInit()
		c.bootOrder()
	}
	if len(c.Destroy) > 0 && config.Bool(c.Set["protection"]) { // volumes are destroyed after the edit
		c.refuse("the task protects the guest and destroys "+c.Destroy[0].ID, "an unprotected guest, because Proxmox VE does not destroy volumes of a protected guest",
			"run with protection = false first, and protect the guest afterwards")
	}
	c.pending()
	c.raw()
	return c.Edit, c.refusals
}

func (c *comparison) refuse(saw, want, fix string) {
	name := guest.Guest{ID: c.env.ID, Kind: c.have.Kind, Name: cmp.Or(c.want.Name, c.have.Name())}.String()
	c.refusals = append(c.refusals, &module.Refusal{
		Gate: "configure " + name, Saw: saw, Want: want, Fix: fix,
		Look: c.command("config"),
	})
}

func (c *comparison) command(verb string) string {
	return fmt.Sprintf("%s %s %d", c.have.Kind.Tool(), verb, c.env.ID)
}

// after is the value of a key once the edit is applied and the guest is started.
func (c *comparison) after(key string) string {
	if w, declared := c.want.wishes[key]; declared && w.gone() && w.volume == "" {
		return ""
	}
	f := formatOf(c.have.Kind, key)
	return cmp.Or(c.Set[key], f.print(merge(f.parse(c.have.Next[key]), c.want.wishes[key])))
}

func (c *comparison) windows() bool { return strings.HasPrefix(c.after("ostype"), "w") }

// merge lays a wish over properties.
func merge(base properties, w wish) properties {
	merged := properties{}
	if !w.whole {
		maps.Copy(merged, base)
	} else {
		merged["uuid"] = base["uuid"] // of smbios1: licences and clusters know a VM by it
	}
	maps.Copy(merged, w.props)
	for address, gateway := range (properties{"ip": "gw", "ip6": "gw6"}) {
		if value := w.props[address]; !w.whole && value != "" && !strings.Contains(value, "/") &&
			value != base[address] {
			delete(merged, gateway) // Proxmox VE accepts a gateway with DHCP, and then drops the whole interface
		}
	}
	maps.DeleteFunc(merged, func(_, value string) bool { return value == "" })
	return merged
}

// differences are the names of the properties that are not as wanted.
func (c *comparison) differences(key string, have, want properties) []string {
	f := formatOf(c.have.Kind, key)
	return slices.DeleteFunc(sorted(have, want), func(name string) bool {
		return f.drive && name == "size" || c.same(key, name, have[name], want[name]) ||
			name != "" && c.same(key, name, have[name], cmp.Or(want[name], f.unset[name]))
	})
}

// update sets the declared properties of a key and keeps the others. A new key starts from initial.
func (c *comparison) update(key string, w wish, initial properties) {
	f := formatOf(c.have.Kind, key)
	base := f.parse(c.have.latest(key))
	if len(base) == 0 {
		base = initial
	}
	next, merged := f.parse(c.have.Next[key]), merge(base, w)
	changed := c.differences(key, next, merged)
	// A new guest gets all that is declared, since the defaults at creation are not those of a missing key.
	if len(changed) == 0 && (len(next) > 0 || len(merged) == 0 || !c.creating()) {
		return
	}
	if len(merged) == 0 {
		c.remove(key, "")
		return
	}
	c.checkGateways(key, w, merged)
	for name, value := range merged {
		if !w.whole && c.have.latest(key) != "" && c.same(key, name, base[name], value) {
			merged[name] = base[name] // another spelling would count as a change that needs a restart
		}
	}
	c.Set[key] = f.print(merged)
	if current := c.have.Current[key]; current != "" && len(c.differences(key, f.parse(current), merged)) == 0 {
		c.Set[key] = current // only the same text cancels a pending change
	}
	when := c.when(key, merged)
	if len(next) == 0 || w.whole {
		c.field(key, c.have.Next[key], c.Set[key], when)
		return
	}
	for _, name := range changed {
		label := key
		if name != f.bare || f.nic || key == "startup" {
			label += "." + name
		}
		c.field(label, next[name], merged[name], when)
	}
}

// checkGateways refuses a declared gateway that meets no static address in the config.
func (c *comparison) checkGateways(key string, w wish, merged properties) {
	for _, six := range []string{"", "6"} {
		if w.props["gw"+six] != "" && !strings.Contains(merged["ip"+six], "/") {
			c.refuse(key+" has a gateway but no static address", "a static address if a gateway is set",
				fmt.Sprintf("set address%s, or remove gateway%s", six, six))
		}
	}
}

func (c *comparison) creating() bool { return c.have.Current == nil }

func (c *comparison) field(name, before, after string, when When) {
	switch name {
	case "sshkeys":
		before, after = keyNames(before), keyNames(after)
	case "cipassword", "env", "lxc.environment", "lxc.environment.hooks":
		before, after = hidden(before), hidden(after)
	}
	c.Fields = append(c.Fields, Field{Name: name, Before: before, After: after, When: when})
}

// remove deletes a key. fate says what becomes of its volume.
func (c *comparison) remove(key, fate string) {
	if c.have.Next[key] != "" {
		c.Delete = append(c.Delete, key)
		c.field(key, c.have.Next[key], fate, c.when(key, nil))
	}
}

func (c *comparison) nic(key string, w wish) {
	mac := formatOf(c.have.Kind, key).parse(c.have.latest(key))["macaddr"]
	if wanted := w.props["macaddr"]; wanted != "" && mac != "" && !strings.EqualFold(mac, wanted) && !c.env.Fresh {
		c.refuse(fmt.Sprintf("%s has the MAC address %s, not %s", key, mac, wanted), "the current MAC address, because pxrun never replaces a MAC address",
			fmt.Sprintf(`set mac = %q, or remove the interface first with ensure = "absent"`, mac))
		return
	}
	initial := properties{"bridge": "vmbr0", "model": "virtio"}
	if c.have.Kind == guest.CT {
		initial = properties{"bridge": "vmbr0", "name": "eth" + strings.TrimPrefix(key, "net")}
	}
	c.update(key, w, initial)
}

func (c *comparison) privilege(w wish) {
	if have := config.Bool(c.have.Current["unprivileged"]); have != config.Bool(w.props[""]) {
		c.refuse(fmt.Sprintf("unprivileged is %t", have), "the current value, which cannot be changed after creation",
			fmt.Sprintf("set unprivileged = %t, or back the container up and restore it with pct restore --unprivileged %s",
				have, w.props[""]))
	}
}

// bootOrder checks a declared order. It restores the order after Proxmox VE has appended a CD-ROM drive, except in a new
// guest that declares none.
func (c *comparison) bootOrder() {
	f, declared := formatOf(guest.VM, "boot"), split(c.want.wishes["boot"].props["order"])
	for _, device := range declared {
		if c.after(device) == "" && (c.Set["boot"] != "" || slices.Contains(c.Delete, device)) && len(c.refusals) == 0 {
			c.refuse("the boot order contains "+device+", which the VM will not have", "only existing devices in the boot order",
				"remove "+device+" from boot_order, or declare the device")
		}
	}
	before := split(f.parse(c.have.Current["boot"])["order"])
	order := slices.DeleteFunc(split(f.parse(c.after("boot"))["order"]), func(device string) bool { return c.after(device) == "" })
	if len(before) == 0 || len(order) == 0 || len(declared) == 0 && c.env.Fresh {
		return
	}
	for _, key := range sorted(c.Set) {
		if c.want.wishes[key].cdrom && !slices.Contains(before, key) {
			c.Then["boot"] = "order=" + strings.Join(order, ";")
			if len(declared) == 0 {
				c.Appended = append(c.Appended, key)
			}
		}
	}
}

// pending lists the declared keys that need no edit, but are not in effect yet.
func (c *comparison) pending() {
	for _, key := range sorted(c.want.wishes) {
		f := formatOf(c.have.Kind, key)
		next := f.parse(c.have.Next[key])
		waits := len(c.differences(key, f.parse(c.have.Current[key]), next)) > 0
		if !waits && !c.staleOnDrive(key) || !c.env.Running || c.Set[key] != "" || slices.Contains(c.Delete, key) {
			continue
		}
		if c.Pending = append(c.Pending, key); waits && c.when(key, next) == Now {
			c.Unplugged = append(c.Unplugged, key)
		}
	}
}

// Again is the edit that sends the pending values of keys once more, which makes Proxmox VE try to plug them.
func (c Config) Again(keys []string) Edit {
	e := Edit{Set: map[string]string{}}
	for _, key := range keys {
		switch next := c.Next[key]; next {
		case c.Current[key]:
		case "":
			e.Delete = append(e.Delete, key)
		default:
			e.Set[key] = next
		}
	}
	return e
}
