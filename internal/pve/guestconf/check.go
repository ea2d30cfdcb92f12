package guestconf

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/sshkey"
)

var (
	keyForm     = lazy.Compile(`^[a-z][a-z0-9_-]*$`)
	nameForm    = lazy.Compile(`^(?i)(?:[a-z0-9](?:[a-z0-9-]*[a-z0-9])?\.)*[a-z0-9](?:[a-z0-9-]*[a-z0-9])?$`)
	tagForm     = lazy.Compile(`^(?i)[a-z0-9_][a-z0-9_+.-]*$`)
	macForm     = lazy.Compile(`^(?i)[0-9a-f][02468ace](?::[0-9a-f]{2}){5}$`)
	storageForm = lazy.Compile(`^(?i)[a-z][a-z0-9._-]*$`)
	// newVolume is how the API is asked to allocate one.
	newVolume = lazy.Compile(`^[^/:]+:(\d+(?:\.\d+)?)$`)
)

// families are those that each block may name.
var families = map[string][]string{
	"disk": {"scsi", "virtio", "sata", "ide"}, "cdrom": {"ide", "sata", "scsi"}, "mount": {"mp"},
	"nic": {"net"}, "device": {"hostpci", "usb", "virtiofs"},
}

var (
	// states are keys that Proxmox VE writes for itself.
	states = strings.Fields(`lock meta parent snaptime snapstate template vmstate runningcpu runningmachine
		running-nets-host-mtu digest`)
	// requests are parameters that end in no config.
	requests = strings.Fields(`archive background_delay bwlimit delete force ha-managed ignore-unpack-errors
		import-working-storage live-restore node ostemplate pool restore revert skiplock skip_cloud_init start storage
		unique vmid`)
	// harmful are parameters that must not be reached by an abbreviation either.
	harmful = strings.Fields("archive cdrom delete efidisk0 force restore revert rootfs skiplock tpmstate0 unique vmstate")
)

// reserved says why a key cannot be given a text, or be removed, through options and remove; "" if it can.
func reserved(kind guest.Kind, key, text string) string {
	f := formatOf(kind, key)
	switch {
	case strings.HasPrefix(key, "lxc"):
		return "set raw LXC keys in the container's lxc argument"
	case !keyForm.MatchString(key):
		return "it is not a valid option name"
	case f.drive || key == "cdrom":
		return "that could replace or destroy a volume. Use a disk, cdrom, uefi, tpm, rootfs or mount block"
	case f.nic:
		return "that could replace a MAC address. Use a nic block"
	case slices.Contains(states, key):
		return "Proxmox VE manages it"
	case slices.Contains(requests, key):
		return "it is not part of a guest's config"
	case key != "arch" && slices.ContainsFunc(harmful, func(full string) bool { return strings.HasPrefix(full, key) }):
		return "pvesh would treat it as an abbreviation of another option. Use the full name"
	case key == "password", key == "cipassword" && text != "":
		return "it is a secret. Use the argument \"password\""
	case key == "ssh-public-keys":
		return "use the argument ssh_keys"
	case key == "smp":
		return "use the argument sockets"
	case kind == guest.CT && text == "" && slices.Contains([]string{"memory", "ostype", "unprivileged"}, key):
		return "a container needs it"
	}
	return ""
}

// reservedProperty reports whether a property says which volume or address a device has, or is stored as another.
func reservedProperty(f format, name string) bool {
	volume := strings.Fields("file volume size import-from media format bps bps_rd bps_wr")
	return !keyForm.MatchString(name) || f.drive && slices.Contains(volume, name) ||
		f.nic && (name == "macaddr" || name == "hwaddr" || isModel(name))
}

func (b *builder) checkProperties(path, key string, further Properties) {
	for _, name := range sorted(further.Options) {
		if reservedProperty(formatOf(b.Kind, key), name) {
			b.fail(fmt.Sprintf("%s.options[%q]", path, name),
				"%s cannot be set in options. Use the block's arguments instead. To limit the bandwidth, use the option \"mbps\"", name)
		}
	}
}

func (b *builder) checkSlot(path, block, slot string, w wish) {
	if family(slot) == "unused" && (block == "disk" || block == "mount") {
		if w.volume == "" || w.ensure != absent {
			b.fail(path, `the numbers of unused disks can change. To destroy an unused disk, set the "volume" argument to its volume ID and set ensure = "absent"`)
		}
		return
	}
	var ranges []string
	for _, name := range families[block] {
		count := formats[b.Kind][name].slots
		if n, err := strconv.Atoi(strings.TrimPrefix(slot, name)); err == nil && n >= 0 && n < count && slot == name+strconv.Itoa(n) {
			return
		}
		ranges = append(ranges, fmt.Sprintf("%s0 to %s%d", name, name, count-1))
	}
	b.fail(path, "%q is not a valid slot for a %s. Use %s", slot, block, strings.Join(ranges, ", "))
}

// check finds what Proxmox VE would refuse, or would accept and then fail to use.
func (b *builder) check(path, key string, w wish) {
	f, text := formatOf(b.Kind, key), w.props[""]
	for _, name := range sorted(w.props) {
		if value := w.props[name]; key != "description" && strings.Contains(value, "\n") || f.props && strings.Contains(value, ",") {
			b.fail(path, "%q must not contain a line break. If this is the value of a property, it must not contain a comma either", value)
		}
	}
	switch {
	case w.gone() && !f.drive:
	case key == nameKey(b.Kind) && CheckName(text) != nil:
		b.fail(path, "%v", CheckName(text))
	case key == "memory" && tooLittle.MatchString(text+w.props["current"]):
		b.fail(path, `a plain number means MiB, and a guest needs at least 16 MiB. For GiB, write "%sG"`, text+w.props["current"])
	case key == "tags":
		b.each(path, split(text), tagForm, "a valid tag: use letters, digits and _ + . -")
	case key == "sshkeys":
		b.checkKeys(path, config.DecodeText(text))
	case key == "cicustom":
		b.each(path, sorted(w.props), snippetParts, "one of user, network, meta and vendor")
	case key == "startup":
		b.each(path, sorted(w.props), startupParts, "one of order, up and down")
	case f.drive:
		b.checkVolume(path, w)
	case f.nic || family(key) == "ipconfig" && !w.whole:
		b.checkAddresses(path, w.props)
	}
}

var (
	tooLittle    = lazy.Compile(`^(?:\d|1[0-5])$`)
	notAnImage   = lazy.Compile(`^[^/:]+:(?:iso|vztmpl|snippets|backup)/`)
	bareName     = lazy.Compile(`^[^/:][^:]*$`)
	snippetParts = lazy.Compile(`^(?:user|network|meta|vendor)$`)
	startupParts = lazy.Compile(`^(?:order|up|down)$`)
)

// checkKeys does not quote a wrong line, which may be of a private key.
func (b *builder) checkKeys(path, text string) {
	for n, line := range lines(text) {
		if !sshkey.IsWhole(line) {
			b.fail(path, "key %d is not a public SSH key, or is truncated. Use the whole content of a .pub file", n+1)
			return
		}
	}
}

// CheckName says why a guest cannot have a name.
func CheckName(name string) error {
	if !nameForm.MatchString(strings.TrimSuffix(name, ".")) {
		return fmt.Errorf("%q is not a valid DNS name. Use only letters, digits and hyphens in the \"name\" argument", name)
	}
	return nil
}

func (b *builder) each(path string, words []string, form *lazy.Regexp, what string) {
	for _, word := range words {
		if !form.MatchString(word) {
			b.fail(path, "%q is not %s", word, what)
		}
	}
}

func (b *builder) checkVolume(path string, w wish) {
	existing := w.volume + w.props["file"]
	switch {
	case w.Storage != "" && !storageForm.MatchString(w.Storage):
		b.fail(path+".storage", "%q is not a valid storage name", w.Storage)
	case newVolume.MatchString(w.volume):
		storage, size, _ := strings.Cut(w.volume, ":")
		b.fail(path, "%q is not the ID of an existing volume. For a new volume, set storage = %q and size = %q", w.volume, storage, size+"G")
	case strings.ContainsAny(w.volume+w.image, ",\n"), newVolume.MatchString(existing), isCloudInit(existing),
		w.volume != "" && storageOf(w.volume) == "" && !strings.HasPrefix(w.volume, "/"):
		b.fail(path, "%q is not the ID of an existing volume or an absolute path", existing+w.image)
	case strings.Contains(w.volume, "://"):
		b.fail(path+".volume", "volume must not be a URL. To download a VM disk, set the \"image\" argument instead")
	case slices.ContainsFunc([]string{w.image, w.props["file"]}, bareName.MatchString) && !oneOf(w.props["file"], "none cdrom"):
		b.fail(path+".image", "%q does not include a storage name. Use local:iso/NAME or local:import/NAME", w.image+existing)
	case notAnImage.MatchString(w.image):
		b.fail(path+".image", "Proxmox VE copies a disk only from the content type \"import\", from a .img file among the ISO images, "+
			"or from another disk. Download a cloud image with an image task, and give it a name that ends in .qcow2. Put an ISO in a cdrom block")
	case w.volume != "" && (w.Storage != "" || w.image != ""):
		b.fail(path+".volume", "the argument \"volume\" refers to an existing volume. "+
			"Remove the arguments \"storage\" and \"image\", which apply only to a new volume")
	case strings.HasPrefix(w.volume, "/") && w.Size != "":
		b.fail(path+".size", "a path on the node cannot be resized. Remove the \"size\" argument")
	}
}

func (b *builder) checkAddresses(path string, p properties) {
	if mac := p["macaddr"]; mac != "" && !macForm.MatchString(mac) {
		b.fail(path+".mac", "%q is not a unicast MAC address, such as BC:24:11:00:00:01", mac)
	}
	for _, v := range []struct{ suffix, example string }{{"", "192.0.2.10/24"}, {"6", "2001:db8::10/64"}} {
		address, gateway, six := p["ip"+v.suffix], p["gw"+v.suffix], v.suffix != ""
		prefix, err := netip.ParsePrefix(address)
		word := address == "dhcp" || address == "auto" && six || address == "manual" && b.Kind == guest.CT
		if address != "" && !word && (err != nil || prefix.Addr().Is6() != six) {
			b.fail(path+".address"+v.suffix, "%q is not \"dhcp\" or an address with its prefix length, such as %s", address, v.example)
		}
		switch router, err := netip.ParseAddr(gateway); {
		case gateway == "":
		case err != nil || router.Is6() != six:
			b.fail(path+".gateway"+v.suffix, "%q is not an address of this IP version. Write the gateway without a prefix length", gateway)
		case word:
			b.fail(path+".gateway"+v.suffix, "a gateway needs a static address. Remove the gateway, or replace %s with a static address", address)
		}
	}
}

// checkWhole finds arguments of a VM that contradict each other.
func (b *builder) checkWhole() {
	memory, _ := strconv.Atoi(b.wishes["memory"].props["current"])
	if balloon, _ := strconv.Atoi(b.wishes["balloon"].props[""]); memory > 0 && balloon > memory {
		b.fail("balloon", "balloon must not be larger than memory")
	}
	if b.wishes["cipassword"].gone() && b.password.Reveal() != "" {
		b.fail("cloud_init.password", "cipassword is both set and listed for removal")
	}
}
