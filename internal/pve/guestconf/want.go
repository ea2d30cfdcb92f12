package guestconf

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"strings"

	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/object"
)

const (
	detached = "detached"
	absent   = "absent"
)

// Want is a config as a task declares it.
type Want struct {
	Kind guest.Kind
	// Name is "" if it is not declared.
	Name string

	wishes   map[string]wish
	raw      map[string][]string // the lines of each raw LXC key
	password secret.String
	rootKeys []string
	// cloudInit asks for a cloud-init drive; a new one goes to driveStorage.
	cloudInit    bool
	driveStorage string
}

// wish is what is declared about one key.
type wish struct {
	// props are the declared properties; an empty one must not be set. With whole, no others may be set.
	props  properties
	whole  bool
	ensure string
	Space
	volume, image string
	format        string
	cdrom         bool
}

func (w wish) gone() bool { return w.ensure == absent || w.ensure == detached }

// builder collects the wishes of a task and its mistakes.
type builder struct {
	Want
	errs []error
}

func (b *builder) fail(path, format string, args ...any) {
	b.errs = append(b.errs, schema.At(path, fmt.Errorf(format, args...)))
}

func (b *builder) add(path, key string, w wish) {
	if _, twice := b.wishes[key]; twice {
		b.fail(path, "%s is declared twice. Remove one of the declarations", key)
	}
	b.check(path, key, w)
	b.wishes[key] = w
}

// valuesOf are the arguments with a pve tag, and those in options.
func valuesOf[A any](args A) properties {
	o, _ := object.FieldsOf[A]().Want(args) // its errors are about secrets and remove, which are handled here
	return o.Values
}

func newBuilder(kind guest.Kind, name string, further Further) *builder {
	b := &builder{Want: Want{Kind: kind, Name: name, wishes: map[string]wish{}}}
	if name != "" {
		b.option("name", nameKey(kind), name, true)
	}
	for _, key := range sorted(further.Options) {
		b.further(fmt.Sprintf("options[%q]", key), key, string(further.Options[key]))
	}
	for i, key := range further.Remove {
		b.further(fmt.Sprintf("remove[%d]", i), key, "")
	}
	return b
}

func (b *builder) further(path, key, text string) {
	if why := reserved(b.Kind, key, text); why != "" {
		b.fail(path, "%s cannot be set or removed here: %s", key, why)
		return
	}
	b.option(path, key, text, true)
}

// option declares a key by its text. An empty one must not be set.
func (b *builder) option(path, key, text string, whole bool) {
	f := formatOf(b.Kind, key)
	switch {
	case key == "description":
		text = trimEnd(text)
	case key == "sshkeys" && !whole && text != "":
		text = strings.ReplaceAll(url.QueryEscape(strings.Join(keyLines(text), "\n")+"\n"), "+", "%20")
	case f.separator != "":
		text = strings.Join(split(text), f.separator)
	default:
		text = strings.TrimSpace(text)
	}
	w := wish{props: f.parse(text), whole: whole}
	if text == "" {
		w.ensure = absent
	}
	b.add(path, key, w)
}

// arguments declares the arguments of a struct that have a pve tag.
func arguments[A any](b *builder, path string, args A) {
	values := valuesOf(args)
	for _, f := range object.FieldsOf[A]() {
		if text, ok := values[f.Name]; ok {
			b.option(path+f.Arg, f.Name, text, false)
		}
	}
}

// Want checks the arguments. Its errors point at them, as those of Validate do.
func (v VM) Want() (Want, error) {
	b := newBuilder(guest.VM, v.Name, v.Further)
	v.Further = Further{}
	arguments(b, "", v)
	if v.BootOrder != nil {
		b.option("boot_order", "boot", "order="+strings.Join(v.BootOrder, ";"), true)
	}
	for i, d := range v.Disks {
		w := wish{props: valuesOf(d), Space: d.Space, ensure: d.Ensure, volume: d.Volume, image: d.Image, format: d.Format}
		b.block("disk", i, d.Slot, d.Properties, w)
	}
	for i, d := range v.CDROMs {
		b.block("cdrom", i, d.Slot, Properties{}, wish{props: valuesOf(d), ensure: d.Ensure, cdrom: true})
	}
	for i, n := range v.NICs {
		b.vmNIC(i, n)
	}
	for i, d := range v.Devices {
		p := valuesOf(d)
		if p["host"] = ""; family(d.Slot) == "virtiofs" {
			p["dirid"], p["mapping"] = d.Mapping, ""
		}
		b.block("device", i, d.Slot, d.Properties, wish{props: p})
	}
	if v.UEFI != nil {
		b.option("uefi", "bios", "ovmf", true)
		b.add("uefi", "efidisk0", wish{props: valuesOf(*v.UEFI), Space: Space{Storage: v.UEFI.Storage}})
	}
	if v.TPM != nil {
		b.add("tpm", "tpmstate0", wish{props: valuesOf(*v.TPM), Space: Space{Storage: v.TPM.Storage}})
	}
	if ci := v.CloudInit; ci != nil {
		arguments(b, "cloud_init.", *ci)
		b.cloudInit, b.driveStorage, b.password = true, ci.Storage, ci.Password
	}
	b.checkWhole()
	return b.Want, errors.Join(b.errs...)
}

// vmNIC declares netN, and ipconfigN for its addresses.
func (b *builder) vmNIC(i int, n VMNIC) {
	card, addresses := valuesOf(n), properties{}
	for _, name := range []string{"ip", "gw", "ip6", "gw6"} {
		if value, ok := card[name]; ok {
			addresses[name] = value
			delete(card, name)
		}
	}
	b.block("nic", i, n.Slot, n.Properties, wish{props: card, ensure: n.Ensure})
	if len(addresses) > 0 || n.Ensure == absent {
		b.add(fmt.Sprintf("nic[%d]", i), ipconfigOf(n.Slot), wish{props: addresses, ensure: n.Ensure})
		b.cloudInit = b.cloudInit || n.Ensure != absent
	}
}

func ipconfigOf(net string) string { return "ipconfig" + strings.TrimPrefix(net, "net") }

// Want checks the arguments. Its errors point at them, as those of Validate do.
func (c Container) Want() (Want, error) {
	b := newBuilder(guest.CT, c.Name, c.Further)
	c.Further = Further{}
	arguments(b, "", c)
	b.password, b.rootKeys = c.Password, keyLines(strings.Join(c.SSHKeys, "\n"))
	b.checkKeys("ssh_keys", strings.Join(b.rootKeys, "\n"))
	b.rawKeys(c.LXC)
	if c.RootFS != nil {
		b.checkProperties("rootfs", "rootfs", c.RootFS.Properties)
		b.add("rootfs", "rootfs", wish{props: valuesOf(*c.RootFS), Space: c.RootFS.Space})
	}
	for i, m := range c.Mounts {
		b.block("mount", i, m.Slot, m.Properties, wish{props: valuesOf(m), Space: m.Space, ensure: m.Ensure, volume: m.Volume})
	}
	for i, n := range c.NICs {
		b.block("nic", i, n.Slot, n.Properties, wish{props: valuesOf(n), ensure: n.Ensure})
	}
	return b.Want, errors.Join(b.errs...)
}

// block declares a device in a slot.
func (b *builder) block(name string, i int, slot string, further Properties, w wish) {
	path := fmt.Sprintf("%s[%d]", name, i)
	b.checkSlot(path+".slot", name, slot, w)
	b.checkProperties(path, slot, further)
	f := formatOf(b.Kind, slot)
	declared := w.props
	w.props = properties{}
	for name, value := range declared {
		w.props[cmp.Or(f.aliases[name], name)] = value
	}
	if discard := w.props["discard"]; discard != "" {
		maps.Copy(w.props, f.parse("discard="+discard))
	}
	b.add(path, slot, w)
}

// WithImage gives a disk or a CD-ROM drive another image.
func (w Want) WithImage(slot, image string) Want {
	one := w.wishes[slot]
	if one.props = maps.Clone(one.props); one.cdrom {
		one.props["file"] = image
	} else {
		one.image = image
	}
	w.wishes = maps.Clone(w.wishes)
	w.wishes[slot] = one
	return w
}
