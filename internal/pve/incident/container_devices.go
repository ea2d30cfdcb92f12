package incident

import (
	_ "embed"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

// If a new kernel lacks a driver, a container may start without its device, and nothing is logged. That happens if its
// lxc.mount.entry is optional, or mounts a folder such as /dev/dri, which remains. A missing dev0 fails the start instead.

// containerDevicesScript prints "ct200 SOURCE" for each mount from /dev outside the snapshots, and "present DEVICE" for what
// exists of it. In a folder, it looks only for devices whose names survive a reboot.
//
//go:embed container_devices.sh
var containerDevicesScript string

// containerDevicesRead covers the containers of all nodes for a new baseline, since any of them may come to this node.
func containerDevicesRead(forBaseline bool) frame.Read {
	files := "/etc/pve/lxc/*.conf"
	if forBaseline {
		files = "/etc/pve/nodes/*/lxc/*.conf"
	}
	read := shell("i_ct_devices", shellfile.Fill(containerDevicesScript, "files", files))
	read.Pmxcfs = true
	return read
}

// containerDevices are the mounts from a node's /dev.
type containerDevices struct {
	// sources are by guest, such as "ct200".
	sources map[string][]string
	present []string
}

// parseContainerDevices ignores an answer that was cut off, in which devices would seem to be missing.
func parseContainerDevices(a frame.Answer) (d containerDevices) {
	if a.RC != 0 {
		return d
	}
	d.sources = map[string][]string{}
	for line := range strings.Lines(string(a.Text)) {
		if key, device, _ := strings.Cut(strings.TrimSpace(line), " "); key == "present" {
			d.present = append(d.present, device)
		} else {
			d.sources[key] = append(d.sources[key], device)
		}
	}
	return d
}

// lostDevices finds the containers that have started since the baseline, and run without a device that their node had then.
func (s search) lostDevices(n node) (all []candidate) {
	gone := lists.Without(s.mark.Nodes[n.host].ContainerDevices, n.containerDevices.present...)
	for _, key := range lists.SortedSet(n.running) {
		lost := lists.Filter(gone, func(device string) bool {
			return slices.ContainsFunc(n.containerDevices.sources[key], func(source string) bool { return strings.HasPrefix(device+"/", source+"/") })
		})
		started := func(t task) bool { return t.starts() && t.guest() == key && s.afterMark(n, t.Start) }
		if len(lost) == 0 || n.boot == s.mark.Nodes[n.host].Boot && !slices.ContainsFunc(n.tasks, started) {
			continue
		}
		all = append(all, candidate{node: &n, Incident: Incident{
			Kind: LostDevice, Node: n.host, At: n.now, Seen: true, subject: key,
			What: s.describe(key) + " runs without " + strings.Join(lost, ", ") + ", which the node had before",
			Look: "pct config " + strconv.Itoa(s.guest(key).ID) + "; lspci -k; dkms status",
		}})
	}
	return all
}
