package storage

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/inuse"
)

const readSeconds = 20

// deviceRead has the columns that ceph.Disk lacks.
var deviceRead = frame.Read{Name: "devices", Seconds: readSeconds, Command: "lsblk -J -l -o PATH,TYPE,TRAN,WWN,FSTYPE,LABEL"}

// fabricsRead names the NVMe namespaces that come over a network, which lsblk does not tell from local ones.
// With the kernel's multipath, the device of a namespace is the subsystem, which links to its controllers.
var fabricsRead = frame.Read{
	Name: "fabrics", Seconds: readSeconds,
	Command: frame.Grep("-xE 'tcp|rdma|fc'", "/sys/block/nvme*/device/transport /sys/block/nvme*/device/nvme*/transport"),
}

// device is a row of deviceRead.
type device struct {
	Path      string `json:"path"`
	Type      string `json:"type"`
	Transport string `json:"tran"`
	WWN       string `json:"wwn"`
	FS        string `json:"fstype"`
	Label     string `json:"label"`
}

// nodeDisks are the block devices of a node, and the answers to a module's further reads.
type nodeDisks struct {
	*ceph.Node
	devices []device
	answers map[string]string
	uses    inuse.Host // read only when disks are to be taken
}

// diskProbe makes the command for deviceRead and further reads.
func diskProbe(reads ...frame.Read) transport.Command {
	return frame.Command(2*time.Minute, append([]frame.Read{deviceRead}, reads...)...)
}

func diskProbes(t module.Target, probe transport.Command) []module.Probe {
	return []module.Probe{{Host: t.Host().Name, Command: ceph.ProbeNode()}, {Host: t.Host().Name, Command: probe}}
}

// readDisks reads the disks of the task's host. If any read fails, it refuses.
func readDisks(ctx context.Context, t module.Target, gate string, probe transport.Command) (*nodeDisks, error) {
	host := t.Host().Name
	conn, err := t.Conn(ctx, host)
	if err != nil {
		return nil, err
	}
	n := &nodeDisks{Node: ceph.ReadNode(ctx, host, conn), answers: map[string]string{}}
	if n.Err != nil {
		return nil, n.Err
	}
	r, err := conn.Run(ctx, probe)
	if err != nil {
		return nil, fmt.Errorf("%s: cannot read the disks: %w", host, err)
	}
	if why := n.parse(r); why != "" {
		return nil, &module.Refusal{
			Host: host, Gate: gate, Saw: why, Want: "a node whose disks can be read", Look: "lsblk -f",
			Fix: "fix the error, and plan again",
		}
	}
	return n, nil
}

// parse takes the output of a diskProbe, and says what could not be read.
func (n *nodeDisks) parse(result transport.Result) string {
	answers, err := frame.Split(result, frame.Command(0, deviceRead))
	if err != nil {
		return err.Error()
	}
	var failed []string
	for name, a := range answers.All() {
		if n.answers[name] = string(a.Text); a.RC != 0 {
			failed = append(failed, fmt.Sprintf("reading %s: exit %d: %s", name, a.RC, strings.TrimSpace(string(a.Text))))
		}
	}
	if m := ceph.MatchDisk(n.Node, nil, "", ""); m.Found == ceph.Unmatched {
		failed = append(failed, m.Saw)
	}
	var list struct {
		Devices []device `json:"blockdevices"`
	}
	if err := json.Unmarshal(answers.Get(deviceRead.Name).Text, &list); err != nil {
		failed = append(failed, "lsblk: "+err.Error())
	}
	n.devices = list.Devices
	slices.Sort(failed)
	return strings.Join(failed, "; ")
}

// rows splits an answer into the lines that have so many fields between "|". Other lines are warnings.
func (n *nodeDisks) rows(answer string, fields int) [][]string {
	var out [][]string
	for line := range strings.Lines(n.answers[answer]) {
		if row := strings.Split(strings.TrimSpace(line), "|"); len(row) == fields {
			out = append(out, row)
		}
	}
	return out
}

func (n *nodeDisks) device(d *ceph.Disk) device {
	return lists.First(n.devices, func(x device) bool { return x.Path == d.Path })
}

// holds reports whether a path is the disk or something on it.
func holds(d *ceph.Disk, device string) bool {
	return slices.ContainsFunc(d.All(), func(b *ceph.Disk) bool { return b.Path == device || "/dev/"+b.Kernel == device })
}

// holders lists what keeps a disk open: mounts, and mappings such as logical volumes.
func holders(d *ceph.Disk) []string {
	var out []string
	for _, b := range d.All() {
		for _, mount := range b.Mounts {
			out = append(out, fmt.Sprintf("%s is in use as %s", b.Name, mount))
		}
		if b.Type != "disk" && b.Type != "part" && len(b.Mounts) == 0 {
			out = append(out, fmt.Sprintf("it is in use by %s (%s)", b.Name, b.Type))
		}
	}
	return out
}

// users lists why a disk must not be taken, even with a permission. It needs the answers of poolProbe.
func (n *nodeDisks) users(d *ceph.Disk) []string {
	out := slices.Concat(d.Busy(), holders(d), n.sharers(d))
	for id := range n.OSDsOn(d) {
		out = append(out, fmt.Sprintf("it belongs to osd.%d", id))
	}
	for _, b := range d.All() {
		if b.FS == "ceph_bluestore" || b.FS == "mpath_member" {
			out = append(out, fmt.Sprintf("%s is marked as %s", b.Name, b.FS))
		}
	}
	for _, pv := range n.rows("pvs", 4) { // lsblk does not show inactive volumes, so no token covers them
		if group := pv[1]; holds(d, pv[0]) && group != "" && (pv[2] != "1" || pv[3] != "0") {
			out = append(out, fmt.Sprintf("it belongs to the volume group %s, which has volumes or other disks", group))
		}
	}
	return lists.SortedSet(out)
}

// sharers lists the signs that a disk is used by way of another device or host.
func (n *nodeDisks) sharers(d *ceph.Disk) []string {
	var out []string
	own := n.device(d)
	if own.Transport == "iscsi" || own.Transport == "fc" {
		out = append(out, "it is a LUN that other hosts may use ("+own.Transport+")")
	}
	if strings.Contains(n.answers[fabricsRead.Name], "/sys/block/"+d.Kernel+"/") {
		out = append(out, "it is a LUN that other hosts may use (NVMe over fabrics)")
	}
	for _, other := range n.Disks {
		if other.Path == d.Path {
			continue
		}
		if own.WWN != "" && n.device(&other).WWN == own.WWN {
			out = append(out, other.Path+" is another path to the same disk")
		}
	}
	return out
}
