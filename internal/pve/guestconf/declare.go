package guestconf

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/zclconf/go-cty/cty"
)

// declaration takes the keys of a config one by one, and turns them into arguments.
type declaration struct {
	Config
	rest    map[string]string
	blocks  []object.Arg
	leftOut []string
}

// Declare returns the arguments of VM or Container that declare a guest as it will be after its next start, and the
// keys that matter but are left out: secrets, unused disks, and what the arguments cannot hold.
func Declare(c Config) (args []object.Arg, leftOut []string) {
	d := &declaration{Config: c, rest: maps.Clone(c.Next)}
	for key, value := range c.Next {
		if !utf8.ValidString(value) || cty.NormalizeString(value) != value {
			d.leave(key)
		}
	}
	if name := d.take(nameKey(c.Kind)); name != "" {
		args = text(args, "name", name)
	}
	cloudInit := c.Kind == guest.VM && c.Next[c.cloudInitDrive()] != ""
	for _, key := range inSlotOrder(d.rest) {
		d.device(key, cloudInit)
	}
	if cloudInit {
		d.block("cloud_init", "", typed[CloudInit](d))
	}
	if c.Kind == guest.CT {
		args = append(args, typed[Container](d)...)
		args = append(args, d.raw()...)
	} else {
		args = append(args, typed[VM](d)...)
		if order, ok := strings.CutPrefix(d.rest["boot"], "order="); ok && !strings.Contains(order, ",") && order != "" {
			args = append(args, object.Arg{Name: "boot_order", Value: object.Texts(split(d.take("boot")[len("order="):]))})
		}
	}
	args = append(args, d.options()...)
	slices.Sort(d.leftOut)
	return append(args, d.blocks...), d.leftOut
}

func inSlotOrder(values map[string]string) []string {
	return slices.SortedFunc(maps.Keys(values), func(a, b string) int {
		return cmp.Or(cmp.Compare(family(a), family(b)), cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
	})
}

func (d *declaration) take(key string) string {
	value := d.rest[key]
	delete(d.rest, key)
	return value
}

func (d *declaration) leave(key string) {
	delete(d.rest, key)
	d.leftOut = append(d.leftOut, key)
}

func (d *declaration) block(name, label string, args []object.Arg) {
	d.blocks = append(d.blocks, object.Arg{Name: name, Block: &object.Block{Labels: strings.Fields(label), Args: args}})
}

// valid reports whether a task may declare this.
func (d *declaration) valid(key string, w wish) bool {
	b := &builder{Want: Want{Kind: d.Kind}}
	b.check("", key, w)
	return len(b.errs) == 0
}

// typed takes the keys that have an argument in A, unless their value is more than the argument can hold.
func typed[A any](d *declaration) []object.Arg {
	fields, values := object.FieldsOf[A](), object.Values{}
	for _, field := range fields {
		key, f := field.Name, formatOf(d.Kind, field.Name)
		value := d.rest[key]
		p := f.parse(value)
		if f.props && !field.Props {
			value = p[f.bare]
		}
		if _, err := strconv.Atoi(value); value == "" || !field.Props && len(p) > 1 || field.Number && err != nil ||
			!d.valid(key, wish{props: p}) {
			continue
		}
		if key == "sshkeys" {
			value = strings.Join(lines(config.DecodeText(value)), "\n")
		}
		if cty.NormalizeString(value) == value && utf8.ValidString(value) {
			values[key] = value
			delete(d.rest, key)
		}
	}
	args, _ := fields.Declare("", values) // none of them is a secret
	return args
}

// options takes all other keys.
func (d *declaration) options() []object.Arg {
	values := object.Values{}
	for key, value := range d.rest {
		switch {
		case slices.Contains(states, key), key == "vmgenid" && value != "0",
			key == "smbios1" && !strings.Contains(value, ","): // an identity, which a copy of the task must not repeat
		case reserved(d.Kind, key, value) != "", key == "env",
			!d.valid(key, wish{props: formatOf(d.Kind, key).parse(value), whole: true}):
			d.leave(key)
		default:
			values[key] = value
		}
	}
	args, secrets := object.Fields{}.Declare("", values)
	d.leftOut = append(d.leftOut, secrets...)
	return args
}

// device takes a key that has a block.
func (d *declaration) device(key string, cloudInit bool) {
	f := formatOf(d.Kind, key)
	p := f.parse(d.rest[key])
	switch name := family(key); {
	case name == "unused", len(p) == 0:
		return
	case f.nic:
		d.nic(key, p, cloudInit)
	case f.drive:
		d.drive(key, p, p[f.bare])
	case slices.Contains(families["device"], name) && p["mapping"]+p["dirid"] != "":
		p["mapping"] += p["dirid"]
		delete(p, "dirid")
		d.block("device", key, body[Device](d, key, p))
	default:
		return
	}
	delete(d.rest, key)
}

func (d *declaration) nic(key string, p properties, cloudInit bool) {
	ipconfig := ipconfigOf(key)
	if addresses := config.ParseProperties(d.rest[ipconfig], ""); cloudInit && d.valid(ipconfig, wish{props: addresses}) {
		maps.Copy(p, addresses)
		delete(d.rest, ipconfig)
	}
	for _, name := range []string{"macaddr", "gw", "gw6", "ip", "ip6"} {
		if address := strings.Replace(name, "gw", "ip", 1); !d.valid(key, wish{props: properties{name: p[name], address: p[address]}}) {
			delete(p, name)
			d.leftOut = append(d.leftOut, key+"."+name)
		}
	}
	if d.Kind == guest.CT {
		delete(p, "type")
		d.block("nic", key, body[ContainerNIC](d, key, p))
	} else {
		d.block("nic", key, body[VMNIC](d, key, p))
	}
}

func (d *declaration) drive(key string, p properties, volume string) {
	f, storage := formatOf(d.Kind, key), storageOf(volume)
	place := text(nil, "storage", storage)
	p["size"] = d.size(key)
	if size := guest.ParseSize(p["size"]); size > 0 && storage != "" && fixedProperties[key] == "" {
		place = text(place, "size", string(sizeOf(size)))
	}
	fixed := properties{fixedProperties[key]: cmp.Or(p[fixedProperties[key]], f.unset[fixedProperties[key]])}
	switch {
	case isCloudInit(volume):
		d.leaveFurther(key, p)
	case key == "efidisk0" && d.rest["bios"] == "ovmf":
		delete(d.rest, "bios")
		d.leaveFurther(key, p)
		d.block("uefi", "", append(place, body[UEFI](d, key, fixed)...))
	case key == "tpmstate0":
		d.leaveFurther(key, p)
		d.block("tpm", "", append(place, body[TPM](d, key, fixed)...))
	case p["media"] == "cdrom":
		d.leaveFurther(key, p)
		d.block("cdrom", key, text(nil, "image", volume))
	case key == "rootfs":
		d.block(key, "", append(place, body[RootFS](d, key, p)...))
	case key == "efidisk0", storage == "" && !strings.HasPrefix(volume, "/"):
		d.leave(key)
	default:
		for name := range givenAtCreation(d.Kind, key) { // written even if off, so that a later change shows
			p[name] = cmp.Or(p[name], "0")
		}
		if storage == "" {
			place = text(nil, "volume", volume)
		}
		if d.Kind == guest.CT {
			d.block("mount", key, append(place, body[Mount](d, key, p)...))
		} else {
			d.block("disk", key, append(place, body[Disk](d, key, p)...))
		}
	}
}

// body writes the properties of a device as the arguments of A, and the others as its options.
func body[A any](d *declaration, key string, p properties) []object.Arg {
	fields, f := object.FieldsOf[A](), formatOf(d.Kind, key)
	for name := range p {
		if fields.Named(name).Arg == "" && reservedProperty(f, name) {
			if !keyForm.MatchString(name) || strings.HasPrefix(name, "bps") { // the others are in the block in another form
				d.leftOut = append(d.leftOut, key+"."+name)
			}
			delete(p, name)
		}
	}
	args, secrets := fields.Declare("", p)
	for _, name := range secrets {
		d.leftOut = append(d.leftOut, key+"."+name)
	}
	return args
}

// leaveFurther notes the properties of a drive whose block has no options, unless a new drive gets them anyway.
func (d *declaration) leaveFurther(key string, p properties) {
	for name, value := range p {
		if !slices.Contains([]string{"file", "size", "media", "format", "ms-cert", fixedProperties[key]}, name) &&
			name+"="+value != "efitype=4m" {
			d.leftOut = append(d.leftOut, key+"."+name)
		}
	}
}

// text appends an argument unless it is empty.
func text(args []object.Arg, name, value string) []object.Arg {
	if value == "" {
		return args
	}
	return append(args, object.Arg{Name: name, Value: cty.StringVal(value)})
}
