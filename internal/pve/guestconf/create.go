package guestconf

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// Creation returns, in Set and Secrets, the parameters that create a guest, without vmid, pool and ostemplate.
// Resize follows for disks from images. Since an image may be as large already, compare the new config instead.
func Creation(want Want, env Env) (Edit, module.Refusals) {
	env.Fresh, env.Running = true, false
	want.wishes = withDefaults(want, env)
	edit, refusals := Compare(Config{Kind: want.Kind}, want, env)
	if want.Kind == guest.CT && want.password.Reveal() != "" {
		if password := want.password.Reveal(); anyHash.MatchString(password) && !rootHashForm.MatchString(password) {
			c := &comparison{have: Config{Kind: want.Kind}, want: want, env: env, refusals: refusals}
			c.refuseHash()
			refusals = c.refusals
		}
		edit.Secrets["password"] = want.password
		edit.Fields = append(edit.Fields, Field{Name: "password", After: hidden("set"), When: Now})
	}
	if keys := strings.Join(want.rootKeys, "\n"); keys != "" {
		edit.Set["ssh-public-keys"] = keys + "\n"
		edit.Fields = append(edit.Fields, Field{Name: "ssh-public-keys", After: keyNames(keys), When: Now})
	}
	return edit, refusals
}

// WithUUID gives the smbios1 of a new VM a random UUID if it has none. Proxmox VE does so only if there is no smbios1.
func WithUUID(smbios string) string {
	if config.ParseProperties(smbios, "")["uuid"] != "" {
		return smbios
	}
	b := make([]byte, 16)
	rand.Read(b)
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80 // version 4 of RFC 9562
	return fmt.Sprintf("%s,uuid=%x-%x-%x-%x-%x", smbios, b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// withDefaults adds what a new guest gets unless it is declared or listed for removal.
func withDefaults(want Want, env Env) map[string]wish {
	wishes := maps.Clone(want.wishes)
	preset := func(key, text string) {
		if w, declared := wishes[key]; !w.whole && !w.gone() && (declared || text != "") {
			w.props = merge(formatOf(want.Kind, key).parse(text), w)
			wishes[key] = w
		}
	}
	if want.Kind == guest.CT {
		wishes["rootfs"] = want.wishes["rootfs"]
		preset("unprivileged", "1")
		if config.Bool(wishes["unprivileged"].props[""]) {
			preset("features", "nesting=1")
		}
		return wishes
	}
	preset("ostype", "l26")
	preset("scsihw", "virtio-scsi-single")
	preset("cpu", defaultCPU(want, env))
	if cmp.Or(want.Arch(), env.Arch) == guest.ARM {
		preset("bios", "ovmf") // there is no SeaBIOS for arm64
		addEFIDisk(wishes)
	} else if env.Arch == guest.ARM {
		preset("kvm", "0")
	}
	preset("memory", "2048")
	disks := (&comparison{have: Config{Kind: guest.VM}, want: want}).disks()
	image := slices.IndexFunc(disks, func(key string) bool { return wishes[key].image != "" })
	if image >= 0 {
		preset("serial0", "socket") // cloud images log to it, and some do not boot without it
		disks = disks[image:]
	}
	if display := wishes["vga"].props["type"]; strings.HasPrefix(display, "serial") {
		preset(display, "socket") // or the console has nothing to show
	}
	order := disks[:min(1, len(disks))]
	for _, key := range sorted(wishes) {
		if w := wishes[key]; !w.gone() && w.cdrom {
			order = append(order, key)
		}
	}
	if w, declared := wishes["net0"]; declared && !w.gone() && image < 0 {
		order = append(order, "net0")
	}
	if len(order) > 0 {
		preset("boot", "order="+strings.Join(order, ";"))
	}
	return wishes
}

// After is the config that an edit or a creation will leave, as far as a plan can know: new volumes have made-up
// names, new interfaces have no MAC address, and a disk from an image has no size unless it is declared.
// For a creation, start from Config{Kind: kind}.
func (c Config) After(e Edit, id int) Config {
	values := map[string]string{}
	for _, from := range []map[string]string{c.Next, e.Set, e.Then} {
		maps.Copy(values, from)
	}
	for _, key := range append([]string{"ssh-public-keys"}, e.Delete...) {
		delete(values, key)
	}
	for key, lines := range e.Raw {
		if values[key] = strings.Join(lines, "\n"); len(lines) == 0 {
			delete(values, key)
		}
	}
	if password, ok := e.Secrets["cipassword"]; ok {
		values["cipassword"] = password.Reveal()
	}
	after := Config{Kind: c.Kind, File: guest.File{Current: values, Next: values}}
	after.editDrives(func(key, bare string, p properties) {
		if m := newVolume.FindStringSubmatch(p[bare]); m != nil || strings.HasSuffix(p[bare], ":cloudinit") {
			if m != nil && p["import-from"] == "" && fixedProperties[key] == "" {
				gib, _ := strconv.ParseFloat(m[1], 64) // the pattern allows only numbers
				p["size"] = string(sizeOf(int64(gib * (1 << 30))))
			}
			rename(p, bare, storageOf(p[bare]), id, key)
		}
		if i := slices.IndexFunc(e.Resize, func(r Resize) bool { return r.Disk == key }); i >= 0 {
			p["size"] = e.Resize[i].Size
		}
	})
	return after
}

// Clone is the config that a clone will have before it is edited, with the limits of After. A storage of "" leaves
// each volume on that of its source.
func (c Config) Clone(id int, name, storage string) Config {
	values := map[string]string{}
	for key, value := range c.Current {
		switch f := formatOf(c.Kind, key); {
		case family(key) == "unused", slices.Contains(states, key):
		case f.nic, key == "smbios1":
			p := f.parse(value)
			delete(p, "macaddr")
			delete(p, "uuid")
			values[key] = f.print(p)
		default:
			values[key] = value
		}
	}
	if name != "" {
		values[nameKey(c.Kind)] = name
	}
	clone := Config{Kind: c.Kind, File: guest.File{Current: values, Next: values}}
	clone.editDrives(func(key, bare string, p properties) {
		if from := storageOf(p[bare]); from != "" && (p["media"] != "cdrom" || isCloudInit(p[bare])) {
			rename(p, bare, cmp.Or(storage, from), id, key)
		}
	})
	return clone
}

// editDrives changes a planned config, whose Current and Next are one map.
func (c Config) editDrives(edit func(key, bare string, p properties)) {
	for key, value := range c.Next {
		if f := formatOf(c.Kind, key); f.drive {
			p := f.parse(value)
			edit(key, f.bare, p)
			c.Next[key] = f.print(p)
		}
	}
}

// rename gives a planned volume its made-up name.
func rename(p properties, bare, storage string, id int, key string) {
	if isCloudInit(p[bare]) {
		key, p["media"] = "cloudinit", "cdrom"
	}
	p[bare] = fmt.Sprintf("%s:vm-%d-%s", storage, id, key)
	delete(p, "import-from")
}
