package guest

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/diskkey"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// HardwareScript prints the locks, tags, disks and devices of all guests in one pass, since pmxcfs serves their files one at
// a time. It exits with 2 if a file has vanished, and is then repeated.
var HardwareScript = "cd /etc/pve/nodes && { " + frame.Glob("*/qemu-server/*.conf */lxc/*.conf") + `
grep -aHsE '^\[|^(lock|tags|lxc\.mount\.entry|` +
	`(` + diskkey.Attached + `|hostpci|usb|serial|parallel|virtiofs|dev)[0-9]*) ?[:=]' /dev/null "$@"; }`

// FailoverReads are what ParseFailover needs besides storage.cfg and HardwareScript.
func FailoverReads() []frame.Read {
	return frame.InFamily(forms.Guests, pve.ReplicationFile.Read("replication"), mappingsRead)
}

// Failover holds what decides whether a guest can start on another node after its own has failed.
type Failover struct {
	Storages []config.Section
	Jobs     []Job
	Mappings map[string][]string
	// Planned are guests that have no config yet.
	Planned map[int]Guest

	configs map[int]string
}

// ParseFailover takes the answers to FailoverReads, storage.cfg and the output of HardwareScript.
func ParseFailover(answers frame.Answers, storages []byte, hardware string) *Failover {
	f := &Failover{
		Storages: storage.ParseStorages(storages), Jobs: storage.ParseJobs(answers.Text("replication")),
		configs: map[int]string{},
	}
	f.Mappings, _ = parseMappings(string(answers.Text("mappings")))
	for line := range strings.Lines(hardware) {
		file, option, _ := strings.Cut(line, ".conf:")
		f.configs[number(path.Base(file), 0)] += option
	}
	return f
}

// Gap is a reason why HA cannot restart some guests after the failure of their node.
type Gap struct {
	Guests []string
	// On are the nodes that HA may choose in vain. It is empty if no choice works.
	On       string
	Why, Fix string
}

// String describes the gap without its fix.
func (g Gap) String() string {
	guests := humanize.Few(g.Guests, 10)
	if g.On == "" {
		return fmt.Sprintf("HA cannot restart %s on another node: %s", guests, g.Why)
	}
	return fmt.Sprintf("HA may try to restart %s on %s, which would fail: %s", guests, g.On, g.Why)
}

// Gaps checks some HA resources of a cluster. Guests with the same problem share a gap.
func (f *Failover) Gaps(s *ha.State, nodes []string, resources []ha.Resource) (gaps []Gap) {
	if len(nodes) < 2 {
		return nil
	}
	recovery := s.Recovery(nodes)
	for _, r := range resources {
		if r.State == "ignored" || r.State == "disabled" {
			continue
		}
		g := f.Guest(s, r.SID)
		for _, gap := range f.gapsOf(g, recovery, nodes) {
			i := slices.IndexFunc(gaps, func(other Gap) bool { return other.On == gap.On && other.Why == gap.Why })
			if i < 0 {
				i = len(gaps)
				gaps = append(gaps, gap)
			}
			gaps[i].Guests = lists.AppendNew(gaps[i].Guests, r.SID)
		}
	}
	return gaps
}

// Guest returns a guest without its snapshots and pending changes, on the node where the state has it.
func (f *Failover) Guest(s *ha.State, sid string) Guest {
	named := Named(ha.Guest{SID: sid})
	g, planned := f.Planned[named.ID]
	if !planned {
		current, _, _ := strings.Cut(f.configs[named.ID], "\n[")
		g = Parse(named.Kind, named.ID, "", current)
	}
	listed, _ := s.Guest(sid)
	g.Node = listed.Node
	g.Jobs = lists.Filter(f.Jobs, func(j Job) bool { return j.Guest == g.ID })
	return g
}

func (f *Failover) gapsOf(g Guest, recovery ha.Recovery, nodes []string) (gaps []Gap) {
	targets, why := recovery.Targets(g.SID(), g.Node)
	if len(targets) == 0 {
		return []Gap{{Why: why, Fix: "change the HA group or rule so that it allows another node"}}
	}
	for _, need := range f.requirements(g, nodes) {
		lacking := lists.Without(targets, need.nodes...)
		elsewhere := slices.ContainsFunc(need.nodes, func(node string) bool { return node != g.Node })
		switch {
		case len(lacking) == 0:
		case !elsewhere:
			gaps = append(gaps, Gap{Why: need.why, Fix: need.fix})
		case g.Node != "":
			fix := need.fix + "; or use a restricted ha_group to exclude those nodes"
			gaps = append(gaps, Gap{On: humanize.Few(lacking, 5), Why: need.why, Fix: fix})
		}
	}
	return gaps
}

// NewGaps returns the gaps that an edit opens for an HA guest. It has none if HA could not move the guest before.
func (f *Failover) NewGaps(s *Site, before, after Guest) []Gap {
	recovery := s.HA.Recovery(s.Names())
	old := f.gapsOf(before, recovery, s.Names())
	return lists.Filter(f.gapsOf(after, recovery, s.Names()), func(gap Gap) bool {
		return !slices.ContainsFunc(old, func(o Gap) bool { return o.On == "" || o.On == gap.On })
	})
}

// StartObstacle applies the checks of a migration to a guest of a failed node, which starts anew on the target and
// can take nothing along. Only enabled jobs count as replicas. why is empty if the guest can start, and certain is
// false if pxrun cannot tell.
func (x *Index) StartObstacle(g Guest, target string) (why string, certain bool) {
	g.Volumes = lists.Filter(g.Volumes, func(v Volume) bool { return !v.Unused && !v.Detached })
	g.Devices = lists.Filter(g.Devices, deviceKey.MatchString)
	g.Ties = lists.Filter(g.Ties, func(t Tie) bool { return t.need != needStop && t.need != needCPUDesign })
	g.Jobs = lists.Map((&Failover{Jobs: g.Jobs}).replicas(g), func(node string) Job { return Job{Target: node} })
	d := decision{s: x.site, x: x, g: g, to: target, o: Options{LocalDisks: true}, m: &Move{}}
	d.devices()
	d.volumes()
	if v, found := lists.Find(d.m.New, func(v Volume) bool { return !v.CloudInit }); found { // a start creates a cloud-init drive
		return "a disk on the local storage " + v.Storage + " has no replica on " + target, true
	}
	d.running = true
	d.ties()
	from, to := x.site.Nodes[g.Node], x.site.Nodes[target]
	if from != nil && to != nil && to.Interfaces != nil { // a plan knows only the memory of the nodes
		d.freshHardware(from, to)
	}
	for _, r := range d.m.Reasons {
		switch r.Code {
		case HasSnapshot, HasClones, ForeignVolume: // these only prevent a copy
		case UnknownOption, StateUnknown, PrivateBridge:
			why = r.Saw
		default:
			return r.Saw, r.Code != TargetLacks || to == nil || to.FilesErr == nil
		}
	}
	return why, false
}

// freshHardware is hardware for a guest that boots on the target, where "cpu: host" takes whatever the target has.
func (d *decision) freshHardware(from, to *Node) {
	d.bridges(to)
	d.machine(from, to)
	d.checkPrivateBridges(from, to)
	if d.g.Kind != VM || d.g.CPU == "host" || d.g.CPU == "max" {
		return
	}
	if why := d.processor(from, to); why != "" {
		d.no(CPUDiffers, why, "", "", "")
	} else if flag := lostFlag(from, to); flag != "" && namedModel(d.g.CPU) {
		d.no(StateUnknown, fmt.Sprintf("%s lacks CPU flags such as %s, which the type %s may need", d.to, flag, d.g.CPU), "", "", "")
	}
}

// requirement is something that a guest needs to start, and the nodes that have it.
type requirement struct {
	nodes    []string
	why, fix string
}

func (f *Failover) requirements(g Guest, nodes []string) (all []requirement) {
	for _, v := range g.Volumes {
		if !v.Unused && !v.Detached {
			all = append(all, f.requirementOf(g, v, nodes))
		}
	}
	for _, key := range g.Devices {
		if deviceKey.MatchString(key) {
			all = append(all, requirement{
				why: key + " is a local device", fix: "remove the device, or use a resource mapping that covers other nodes",
			})
		}
	}
	for _, device := range g.Mapped {
		all = append(all, requirement{
			nodes: f.Mappings[device.Mapping],
			why:   "the mapping " + device.Mapping + " has no device on the target node", fix: "add the nodes to the mapping",
		})
	}
	for _, tie := range g.Ties {
		if tie.need == needOwnDevice || tie.need == needOwnFolder {
			all = append(all, requirement{
				why: fmt.Sprintf("%s uses %s, which is local to the node", tie.Option, tie.what), fix: "remove the option, or remove the guest from HA",
			})
		}
	}
	return all
}

func (f *Failover) requirementOf(g Guest, v Volume, nodes []string) requirement {
	s, known := config.FindSection(f.Storages, v.Storage)
	medium := v.CDROM && !v.CloudInit
	switch {
	case v.Storage == "" && medium:
		return requirement{why: v.Key + " is the node's physical CD drive", fix: "eject the medium"}
	case v.Storage == "" && !v.Declared:
		return requirement{
			why: fmt.Sprintf("%s is the local path %s", v.Key, v.File),
			fix: "move the data to a shared storage, or set shared=1 if all nodes have the same data at this path",
		}
	case !known:
		return requirement{nodes: nodes}
	case !storage.NodeLocal(s), v.CloudInit: // a start creates a missing cloud-init drive
		return requirement{
			nodes: storage.NodesOf(s, nodes),
			why:   "storage " + s.ID + " is not available on the target node", fix: "add the nodes to the storage's node list",
		}
	case medium:
		return requirement{
			why: "a CD image is on the local storage " + s.ID + " and may be missing on other nodes",
			fix: "eject the image, or put it on a shared storage",
		}
	case s.Type != "zfspool":
		return requirement{
			why: "a disk is on the local storage " + s.ID, fix: "move the disk to a shared storage, or to ZFS with replication",
		}
	case !v.Replicate:
		return requirement{
			why: fmt.Sprintf("%s is on the local storage %s, and has replicate=0", v.Key, s.ID), fix: "replicate the disk",
		}
	}
	return requirement{
		nodes: f.replicas(g),
		why:   "a disk on the local storage " + s.ID + " is not replicated to the target node", fix: "add or enable a replication job",
	}
}

// replicas returns the nodes to which a guest is replicated. A job turns round when the guest is on its target.
func (f *Failover) replicas(g Guest) (nodes []string) {
	for _, job := range f.Jobs {
		switch {
		case job.Guest != g.ID, job.Disabled, job.Removing != "":
		case job.Target == g.Node && job.Source != "":
			nodes = append(nodes, job.Source)
		default:
			nodes = append(nodes, job.Target)
		}
	}
	return nodes
}
