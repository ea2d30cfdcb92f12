package incident

import (
	"cmp"
	"maps"
	"path"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// Device is what a name of the kernel, such as sda, ata3 or 2:0:0:0, stands for during one boot. It is stored.
type Device struct {
	// ID survives a reboot: a WWID, a serial number or the name of a mapped device.
	ID  string `json:"id,omitempty"`
	Use string `json:"use,omitempty"`
}

// The values of Device.Use.
const (
	useFixed       = "fixed"
	useRemovable   = "removable"
	useMounted     = "mounted" // a USB disk or a memory card that the node uses
	usePassthrough = "passthrough"
)

// vfio is the name for all devices that are passed through to VMs.
const vfio = "vfio-pci"

// devicesScript reads only values that the kernel has cached, so a dead disk does not block it.
const devicesScript = `cd /sys/block || exit 0
grep -sH . sd*/device/wwid sd*/device/serial nvme*/device/serial dm-*/dm/name sd*/dev sd*/removable ../class/nvme/*/serial
readlink s[dr]* /sys/bus/pci/drivers/vfio-pci/*:*
grep -E '^/dev/(sd|mmcblk)' /proc/mounts
exit 0`

var (
	deviceValue = lazy.Compile(`(?m)^(?:\.\./class/nvme/)?([\w-]+)/(?:device/|dm/)?(\w+):(.*)$`)
	devicePath  = lazy.Compile(`(?m)^\.\./devices/.*/block/\w+$`)
	deviceAlias = lazy.Compile(`^(ata\d+|\d+:\d+:\d+:\d+)$`)
	deviceMount = lazy.Compile(`(?m)^/dev/(\w+) (\S+)`)
	vfioPath    = lazy.Compile(`(?m)^\.\./.*/[0-9a-f:]+\.\d$`)
)

func parseDevices(text string) map[string]Device {
	all := map[string]Device{}
	values := map[[2]string]string{}
	for _, m := range deviceValue.FindAllStringSubmatch(text, -1) {
		name := m[1]
		values[[2]string{name, m[2]}] = strings.Join(strings.Fields(m[3]), " ")
		value := func(file string) string { return values[[2]string{name, file}] }
		all[name] = Device{ID: cmp.Or(value("wwid"), value("serial"), value("name"))}
	}
	for _, m := range deviceMount.FindAllStringSubmatch(text, -1) {
		name := wholeDisk(m[1])
		isStick := values[[2]string{name, "removable"}] == "1"
		if !isStick || m[2] == "/" {
			all[name] = Device{ID: all[name].ID, Use: useMounted}
		}
	}
	for _, link := range devicePath.FindAllString(text, -1) {
		name := path.Base(link)
		d := all[name]
		// The flag "removable" does not decide: aacraid and hot-plug SATA ports set it for ordinary disks.
		if strings.Contains(link, "/usb") || strings.HasPrefix(name, "sr") {
			d.Use = cmp.Or(d.Use, useRemovable)
		} else {
			d.Use = useFixed
		}
		all[name] = d
		if number := values[[2]string{name, "dev"}]; number != "" {
			all[number] = d
		}
		for part := range strings.SplitSeq(link, "/") {
			if deviceAlias.MatchString(part) {
				all[part] = d
			}
		}
	}
	for _, link := range vfioPath.FindAllString(text, -1) {
		all[path.Base(link)] = Device{Use: usePassthrough}
		all[vfio] = Device{Use: usePassthrough}
	}
	return all
}

// device resolves a name of some boot. For a boot that no reading has seen, the present names are the best guess.
func (s search) device(n node, boot, name string) Device {
	remembered, seen := s.mark.Nodes[n.host].Devices[boot]
	present, exists := n.devices[name]
	if exists && (boot == n.boot || !seen) {
		return present
	}
	return remembered[name]
}

// rememberDevices adds the names of the present boot that the rules still need after a reboot: those of removable
// devices, and of devices with errors. All paths of a SAN would not fit into a record.
func (n node) rememberDevices(earlier map[string]map[string]Device) map[string]map[string]Device {
	needed := map[string]Device{}
	maps.Copy(needed, earlier[n.boot])
	failing := map[string]bool{}
	for _, e := range n.journal {
		if d, found := parseDiskError(e.Text); found {
			failing[d.name] = true
		}
		if m := memberFailedLine.FindStringSubmatch(e.Text); m != nil {
			failing[memberOf(m)] = true
		}
	}
	for name, d := range n.devices {
		special := d.Use != "" && d.Use != useFixed
		if special || failing[name] {
			needed[name] = d
		}
	}
	all := map[string]map[string]Device{}
	maps.Copy(all, earlier)
	all[n.boot] = needed
	return all
}

// These patterns are read by journalctl and by Go.
const (
	hostAdded = `^scsi host(\d+): (usb-storage|uas$|ahci|aacraid)`
	diskAdded = `^sd ((\d+):[\d:]+): \[(\w+)\] (Attached SCSI (?:removable )?disk|Media removed)`
)

var (
	hostAddedLine = lazy.Compile(hostAdded)
	diskAddedLine = lazy.Compile(diskAdded)
)

// attachments has the use of devices by boot and name, as the journal shows it. A stick that was plugged in and pulled
// between two readings leaves no other trace.
type attachments map[[2]string]string

func (a attachments) note(e entry) {
	if m := hostAddedLine.FindStringSubmatch(e.Text); m != nil {
		use := useFixed
		if m[2] == "usb-storage" || m[2] == "uas" {
			use = useRemovable
		}
		a[[2]string{e.Boot, "host" + m[1]}] = use
	}
	if m := diskAddedLine.FindStringSubmatch(e.Text); m != nil {
		use := a.use(e.Boot, "host"+m[2])
		if use == "" && m[4] != "Attached SCSI disk" {
			use = useRemovable
		}
		a[[2]string{e.Boot, m[1]}] = use
		a[[2]string{e.Boot, m[3]}] = use
	}
}

func (a attachments) use(boot, name string) string { return a[[2]string{boot, name}] }
