package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc/pool"
)

// Connect dials a node by its name and the address that the cluster knows it by.
type Connect func(ctx context.Context, name, address string) (transport.Conn, error)

// asked is how many nodes are read at once.
const asked = 16

const fileSeconds = 10

// files are the files of /etc/pve that are read whole, by the names of their reads.
var files = map[string]string{
	"corosync": "corosync.conf", "storage": "storage.cfg", "datacenter": "datacenter.cfg", "replication": "replication.cfg", "jobs": "jobs.cfg", "users": "user.cfg",
	"ceph": "ceph.conf", "resources": "ha/resources.cfg", "groups": "ha/groups.cfg", "rules": "ha/rules.cfg",
	"pci": "mapping/pci.cfg", "usb": "mapping/usb.cfg", "directory": "mapping/directory.cfg",
}

// sharedProbe reads what all nodes have alike. Of user.cfg and of guests' configs only lines that may get into a snapshot leave
// the node.
var sharedProbe = func() transport.Command {
	reads := []frame.Read{
		pve.MembersFile.Read("members"),
		pve.HAManagerFile.Read("manager"),
		pve.RRDFile.Read("rrd"),
		{Name: "configs", Seconds: frame.GuestSeconds, Pmxcfs: true, Command: guest.ConfigsCommand(guestKeys)},
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		command := "cat /etc/pve/" + files[name]
		if name == "users" {
			command = `sh -c 'grep ^pool: /etc/pve/user.cfg; :'`
		}
		reads = append(reads, frame.Read{Name: name, Seconds: fileSeconds, Command: command, Pmxcfs: true})
	}
	return frame.Command(2*time.Minute, frame.InFamily(forms.Guests, reads...)...)
}()

// reader gathers a snapshot.
type reader struct {
	*Snapshot
	connect Connect
	surveys []major.Survey
	rows    map[string]map[string]storage.Row
	running map[string]map[int]guest.Kind
	// statuses are what the cluster last heard of guests, for those of nodes that cannot be asked.
	statuses map[int]string
	ceph     map[string]*ceph.Node
	conns    []transport.Conn // as Nodes
	ha       ha.State
}

// Read reads a cluster: what is shared from the given node, then every node. A node that cannot be read is told in Notes.
// The surveys run on nodes of Proxmox VE 8.
func Read(ctx context.Context, host string, conn transport.Conn, connect Connect, surveys ...major.Survey) (*Snapshot, error) {
	first := pve.ReadNode(ctx, host, conn, pve.Options{})
	switch {
	case first.Err != nil:
		return nil, first.Err
	case !first.IsPVE():
		return nil, fmt.Errorf("%s is not a Proxmox VE node (check: pveversion)", host)
	case !first.Mounted:
		return nil, fmt.Errorf("%s does not have /etc/pve mounted (check: systemctl status pve-cluster)", host)
	case !first.Writable:
		return nil, fmt.Errorf("%s is not quorate, so its cluster data may be outdated: use a node that has quorum (check: pvecm status)", host)
	}
	r := &reader{
		Snapshot: &Snapshot{Format: Format, From: first.Hostname, Files: map[string]string{}}, connect: connect, surveys: surveys,
		running: map[string]map[int]guest.Kind{}, statuses: map[int]string{}, ceph: map[string]*ceph.Node{},
	}
	if first.Conf != nil {
		r.Cluster = first.Conf.ClusterName
	}
	guests, err := r.shared(ctx, conn)
	if err != nil {
		return nil, err
	}
	r.askPlugins(ctx, conn)
	if err := r.nodes(ctx, first, conn); err != nil {
		return nil, err
	}
	r.guests(guests)
	if len(r.Guests) < len(first.Guests) {
		return nil, fmt.Errorf("%s: the cluster has %d guests, but only %d guest configurations were read: try again (check: ls /etc/pve/nodes/*/*)",
			host, len(first.Guests), len(r.Guests))
	}
	r.guestFiles(ctx, guests)
	return r.Snapshot, r.askCeph(ctx, conn)
}

func (r *reader) note(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

// askPlugins writes into storage.cfg the sharing and content that only a storage's plugin knows. The copy has no plugins.
func (r *reader) askPlugins(ctx context.Context, conn transport.Conn) {
	sections, _ := config.ParseSections([]byte(r.Files["storage.cfg"])) // keep has written it
	if !slices.ContainsFunc(sections, storage.Incomplete) {
		return
	}
	if err := storage.AskDefaults(ctx, conn, sections); err != nil {
		r.note("%v", err)
		return
	}
	r.Files["storage.cfg"] = config.FormatSections(sections)
}

// shared reads the files of /etc/pve, and returns the configs of the guests.
func (r *reader) shared(ctx context.Context, conn transport.Conn) ([]byte, error) {
	answers, err := frame.Ask(ctx, conn, sharedProbe)
	if err != nil {
		return nil, fmt.Errorf("cannot read the cluster from %s: %w", r.From, err)
	}
	for name, file := range files {
		text, why := answers.Get(name).Found()
		if why != "" {
			return nil, fmt.Errorf("%s: cannot read /etc/pve/%s: %s (check: ls -l /etc/pve; systemctl status pve-cluster)", r.From, file, why)
		}
		if kept := keep(file, text); strings.TrimSpace(kept) != "" {
			r.Files[file] = kept
		}
	}
	if text := answers.Text("manager"); len(text) > 0 {
		if m, err := ha.ParseManager(text); err == nil {
			r.Maintenance, r.Master = slices.Sorted(slices.Values(m.Maintenance)), m.Master
			r.ha.Manager = m
		}
	}
	r.rows = storage.ParseRows(answers.Get("rrd").Text)
	for id, f := range pve.RRDGuests.Rows(string(answers.Get("rrd").Text)) {
		if n, err := strconv.Atoi(id); err == nil && len(f) > 2 {
			r.statuses[n] = f[2]
		}
	}
	if a := answers.Get("configs"); a.RC != 0 {
		return nil, fmt.Errorf("%s: the guests' configs could not be read: %s", r.From, strings.TrimSpace(string(a.Text)))
	}
	return answers.Get("configs").Text, nil
}

// nodes reads all nodes at once.
func (r *reader) nodes(ctx context.Context, first pve.NodeState, conn transport.Conn) error {
	type place struct{ name, address string }
	var places []place
	conf, err := r.Conf()
	if err != nil {
		return err
	}
	if resolved := conf.Resolved(first); resolved != conf { // a rehearsal cannot look up the site's host names
		conf, r.Files["corosync.conf"] = resolved, resolved.Text()
	}
	if conf == nil {
		places = []place{{first.Hostname, ""}}
	} else {
		entries := slices.Clone(conf.Nodes)
		slices.SortFunc(entries, func(a, b pve.ConfNode) int { return a.ID - b.ID })
		for _, n := range entries {
			address := n.Links[0]
			if m, ok := first.Members.Member(n.Name); ok && m.IP != "" {
				address = m.IP
			}
			places = append(places, place{n.Name, address})
		}
	}
	r.Nodes, r.conns = make([]Node, len(places)), make([]transport.Conn, len(places))
	running, disks, why := make([]map[int]guest.Kind, len(places)), make([]*ceph.Node, len(places)), make([][]string, len(places))
	work := pool.New().WithMaxGoroutines(asked)
	for i, p := range places {
		work.Go(func() {
			c, err := conn, error(nil)
			if p.name != first.Hostname {
				c, err = r.connect(ctx, p.name, p.address)
			}
			if err != nil {
				r.Nodes[i], why[i] = Node{Name: p.name, Address: p.address}, []string{fmt.Sprintf("%s cannot be reached: %v", p.name, err)}
				return
			}
			r.conns[i] = c
			r.Nodes[i], running[i], disks[i], why[i] = readNode(ctx, p.name, p.address, c, r.surveys)
		})
	}
	work.Wait()
	if err := context.Cause(ctx); err != nil {
		return err
	}
	for i, p := range places {
		r.Notes = append(r.Notes, why[i]...)
		if running[i] != nil {
			r.running[p.name] = running[i]
		}
		if disks[i] != nil {
			r.ceph[p.name] = disks[i]
		}
		for id, row := range r.rows[p.name] {
			if r.Nodes[i].Storages == nil {
				r.Nodes[i].Storages = map[string]Space{}
			}
			r.Nodes[i].Storages[id] = Space{Total: row.Total, Used: row.Used}
		}
	}
	if !slices.ContainsFunc(r.Nodes, func(n Node) bool { return n.Online }) {
		return errors.New("no node could be read: " + strings.Join(r.Notes, "; "))
	}
	return nil
}

// guests takes the configs apart and says who runs.
func (r *reader) guests(text []byte) {
	var body strings.Builder
	var g *Guest
	flush := func() {
		if g != nil {
			g.Config = keepConfig(guest.Kind(g.Kind), body.String())
			if on, known := r.running[g.Node]; known {
				_, g.Running = on[g.ID]
			} else {
				g.Running = r.statuses[g.ID] == "running"
			}
			service, _ := r.ha.Service(g.Kind + ":" + strconv.Itoa(g.ID))
			g.ReturnsTo = service.MaintenanceNode
			r.Guests = append(r.Guests, *g)
		}
		g = nil
		body.Reset()
	}
	for line := range strings.Lines(string(text)) {
		header, ok := strings.CutPrefix(strings.TrimSpace(line), "==> /etc/pve/nodes/")
		if !ok {
			body.WriteString(line)
			continue
		}
		flush()
		f := strings.Split(strings.TrimSuffix(header, ".conf <=="), "/")
		if len(f) != 3 {
			continue
		}
		id, err := strconv.Atoi(f[2])
		_, member := r.Node(f[0])
		if err != nil || !member { // a folder that a node left behind
			continue
		}
		g = &Guest{ID: id, Kind: map[string]string{"qemu-server": "vm", "lxc": "ct"}[f[1]], Node: f[0]}
	}
	flush()
	slices.SortFunc(r.Guests, func(a, b Guest) int { return a.ID - b.ID })
}

// askCeph reads the Ceph cluster, if there is one.
func (r *reader) askCeph(ctx context.Context, conn transport.Conn) error {
	if r.Files["ceph.conf"] == "" {
		return nil
	}
	names, conns := []string{r.From}, map[string]transport.Conn{r.From: conn}
	for i, n := range r.Nodes {
		if r.conns[i] != nil && n.Name != r.From {
			names = append(names, n.Name)
			conns[n.Name] = r.conns[i]
		}
	}
	c, err := ceph.ReadAny(ctx, names, func(_ context.Context, name string) (transport.Conn, error) {
		return conns[name], nil
	})
	if err != nil {
		return err
	}
	switch {
	case !c.Conf.Inited():
		delete(r.Files, "ceph.conf")
	case !c.Answers:
		return fmt.Errorf("Ceph is set up but is not responding, so the snapshot would be incomplete: %s (check: ceph -s)", c.Silence)
	default:
		manager, err := activeManager(ctx, conns[c.From])
		if err != nil {
			r.note("the active Ceph manager could not be determined: %v", err)
		}
		r.Ceph = cephOf(c, r.ceph, manager)
		if c.Map.Stretch {
			if r.Ceph.Stretch, err = ceph.ReadStretch(ctx, conns[c.From], c.Map.StretchKind); err != nil {
				return err
			}
		}
		for _, o := range r.Ceph.OSDs {
			if o.Device == "" {
				r.note("the disk of osd.%d could not be determined", o.ID)
			}
		}
		if len(r.Ceph.Mons) == 0 {
			return errors.New("Ceph has no monitor on any of the nodes that pxrun could read")
		}
	}
	return nil
}

// System reports whether a disk of a node carries its system.
func system(d ceph.Disk) bool {
	if slices.Contains(d.Mounts, "/") || slices.Contains(d.Mounts, "[SWAP]") || slices.Contains(d.Mounts, "/boot/efi") || d.FS == "zfs_member" && strings.HasSuffix(d.Name, "3") {
		return true
	}
	return slices.ContainsFunc(d.Below, system)
}

// disksOf are the whole disks of a node.
func disksOf(n *ceph.Node) []Disk {
	var out []Disk
	for i := range n.Disks {
		d := &n.Disks[i]
		if d.Type != "disk" || d.Size == 0 {
			continue
		}
		out = append(out, Disk{Device: cmp.Or(d.Kernel, d.Name), Names: n.Names(d), Size: d.Size, Model: d.Model, Serial: d.Serial, Spins: d.Spins, System: system(*d)})
	}
	slices.SortFunc(out, func(a, b Disk) int { return strings.Compare(a.Device, b.Device) })
	return out
}
