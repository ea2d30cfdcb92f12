package provision

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/diskkey"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// drillBackup is a backup, with what its configuration says of a copy.
type drillBackup struct {
	storage.Backup
	nodes []string // that can read it

	kind            guest.Kind
	size, memory    int64
	home            string // the storage of its first disk
	agent, template bool
	// dropped are the options that a copy must not have; unsized the disks for which size has that of the archive.
	dropped, unsized []string
	// outside are the slots whose data the backup does not hold.
	outside []string
}

var (
	// drillKept are the options that tie a guest to nothing outside it. An option that is not known is dropped.
	drillKept = lazy.Compile(`^(acpi|agent|arch|balloon|bios|boot|bootdisk|cipassword|citype|ciupgrade|ciuser|cmode|` +
		`console|cores|cpu|cpulimit|cpuunits|entrypoint|env|features|hostname|hotplug|keyboard|kvm|localtime|machine|memory|` +
		`meta|name|nameserver|numa|ostype|scsihw|searchdomain|shares|smbios1|smp|sockets|sshkeys|startdate|swap|tablet|tdf|` +
		`timezone|tty|unprivileged|vcpus|vmgenid|watchdog|lxc\.(idmap|environment\.runtime|init\.(cwd|[ug]id|groups)|signal\.\w+))$`)
	// drillKeptAs matches options that are harmless with some values only.
	drillKeptAs = lazy.Compile(`^(serial\d+: socket$|rng0: (.*[,=])?/dev/u?random(,|$)|` +
		`vga: (type=)?(std|cirrus|vmware|qxl\d?|serial\d|virtio|none|memory=\d+)(,|$))`)
	drillOption = lazy.Compile(`(?m)^[ \t]*([a-z][\w.-]*)[ \t]*[:=][ \t]*(.*?)[ \t\r]*$`)
	drillNIC    = lazy.Compile(`^net(\d+)$`)
)

// diskOf takes the value of a disk or mount point apart.
func diskOf(value string) (volume string, properties map[string]string) {
	properties = config.ParseProperties(value, "volume")
	return properties["volume"] + properties["file"], properties
}

// read fills in what the configuration in the backup says.
func (b *drillBackup) read(text string) {
	b.kind = guest.VM
	if strings.Contains("\n"+text, "\nrootfs:") {
		b.kind = guest.CT
	}
	parsed := guest.Parse(b.kind, b.Guest, "", text)
	b.memory, b.template = parsed.Memory, parsed.Template
	b.outside = guestconf.Restore(b.kind, b.Guest, text, guestconf.Want{}, guestconf.Redirect{}).Outside
	for _, option := range drillOption.FindAllStringSubmatch(text, -1) {
		key, value := option[1], option[2]
		volume, properties := diskOf(value)
		switch {
		case key == "agent":
			b.agent = config.Bool(config.ParseProperties(value, "enabled")["enabled"])
		case drillHarmless(key, value), diskkey.IsAttached(key) && drillCloudInit.MatchString(volume):
		case b.restores(text, key, volume):
			if guest.ParseSize(properties["size"]) == 0 { // size=0T is a volume without a limit
				b.unsized = append(b.unsized, key)
			}
			b.size += guest.ParseSize(properties["size"])
			if id, _, ok := strings.Cut(volume, ":"); ok && (b.home == "" || key == "rootfs") {
				b.home = id
			}
		case !slices.Contains(b.dropped, key):
			b.dropped = append(b.dropped, key)
		}
	}
	if len(b.unsized) > 0 {
		b.size += b.Size
	}
}

var drillCloudInit = lazy.Compile(`^[^/].*[:/]vm-\d+-cloudinit(\.\w+)?$`)

func drillHarmless(key, value string) bool {
	return drillKept.MatchString(key) || drillKeptAs.MatchString(key+": "+value)
}

// restores reports whether a restore makes a new volume for an option. Any other disk would stay the original's.
func (b *drillBackup) restores(text, key, volume string) bool {
	if b.kind == guest.CT {
		return diskkey.IsAttached(key) && !strings.HasPrefix(volume, "/")
	}
	return strings.Contains("\n"+text, "\n#qmdump#map:"+key+":")
}

// drillName begins the name of a copy, and drillMark its description.
const (
	drillName = "restore-drill-"
	drillMark = "pxrun restore drill "
)

// parameters are those of the restore. They take effect with the first configuration that can be started, so the copy is
// never connected and never starts at boot. Neither force nor unique is among them: the one overwrites a guest, the
// other gives a container its original NICs back (pve-container 6, LXC/Create.pm, sanitize_and_merge_config).
func (b *drillBackup) parameters(c drillCopy) url.Values {
	p := url.Values{
		"vmid": {strconv.Itoa(c.id)}, "storage": {c.storage}, "description": {c.mark}, "onboot": {"0"}, "protection": {"0"},
	}
	name, nic := fmt.Sprint(drillName, b.Guest), "e1000,link_down=1"
	if b.kind == guest.CT {
		p["ostemplate"], p["restore"], p["hostname"] = []string{b.Volume}, []string{"1"}, []string{name}
		nic = "name=eth$1,link_down=1"
	} else {
		p["archive"], p["name"] = []string{b.Volume}, []string{name}
	}
	for _, key := range b.dropped {
		if drillNIC.MatchString(key) {
			p.Set(key, drillNIC.ReplaceAllString(key, nic))
		}
	}
	return p
}

// unwanted matches the lines that are deleted from the restored configuration. A restore adopts older volumes with the
// copy's ID as unused disks, which would be destroyed with it.
func (b *drillBackup) unwanted() string {
	keys := []string{"onboot", "protection", "unused[0-9]+"}
	for _, key := range b.dropped {
		keys = append(keys, regexp.QuoteMeta(key))
	}
	return "^[[:space:]]*(" + strings.Join(keys, "|") + ")[[:space:]]*[:=]"
}

// ties lists the options of a copy's configuration that still lead outside it.
func (c drillCopy) ties(text string) (keys []string) {
	own := regexp.MustCompile(fmt.Sprintf(`^%s:(.*\D)?%d\D`, regexp.QuoteMeta(c.storage), c.id))
	for _, option := range drillOption.FindAllStringSubmatch(text, -1) {
		key, value := option[1], option[2]
		volume, _ := diskOf(value)
		if !drillHarmless(key, value) && (!diskkey.IsAttached(key) || !own.MatchString(volume)) {
			keys = append(keys, key)
		}
	}
	return keys
}
