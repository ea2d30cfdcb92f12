// Package siteimport writes the files of a cluster that lives: what pxrun would have been told to make it. It reads, decides
// on values and writes HCL; planning what it wrote finds nothing to change.
package siteimport

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/existing"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc/iter"
	"github.com/sourcegraph/conc/pool"
)

// Found is what was read of a cluster.
type Found struct {
	// First is the node that was asked first, Nodes all of them in the order of their ids.
	First   string
	Conf    *pve.CorosyncConf // nil for a node that is in no cluster
	Members *pve.Members
	Nodes   []pve.NodeState
	HA      *ha.State
	Storage *storage.Site
	Options []byte        // datacenter.cfg
	Ceph    *ceph.Cluster // nil without Ceph
	// CephProblem says why Ceph is nil although it is set up.
	CephProblem string
	Stretch     *ceph.Stretch // nil unless Ceph is in stretch mode
	// CephNodes are what each node says of its disks, by name; only with Ceph.
	CephNodes map[string]*ceph.Node
	// Rest is what readRest has read.
	Rest frame.Answers
	// Objects are what the modules have listed.
	Objects []existing.Listing
	// WithFreeText makes Write import notes, comments, command lines and the like, which may contain passwords.
	WithFreeText bool

	reached []existing.Node
	aliased []string // the nodes that were reached by their names
	traits  map[string]traits.Traits
}

// Peers reaches the other nodes, each given by its name and an address.
type Peers struct {
	Connect func(ctx context.Context, name, address string) (transport.Conn, error)
	// HasAlias reports whether ssh_config leads the name to another address.
	HasAlias func(ctx context.Context, name, address string) bool
}

// Read reads a cluster: the given node, then the others that it names. A node that cannot be reached is left out of what is
// read per node, and told in notes. The objects of modules are written in the order of these.
func Read(
	ctx context.Context, host string, conn transport.Conn, peers Peers, modules []module.Module,
) (f *Found, notes []string, err error) {
	s := pve.ReadNode(ctx, host, conn, pve.Options{})
	switch {
	case s.Err != nil:
		return nil, nil, s.Err
	case !s.IsPVE():
		return nil, nil, fmt.Errorf("%s is not a Proxmox VE node (check: pveversion)", host)
	case !s.Mounted:
		return nil, nil, fmt.Errorf("%s does not have /etc/pve mounted (check: systemctl status pve-cluster)", host)
	case s.Conf == nil && s.LocalConf != nil, s.Conf != nil && (s.Conf.ClusterName == "" || len(s.Conf.Nodes) == 0):
		return nil, nil, fmt.Errorf("%s: /etc/pve/corosync.conf is missing, empty or incomplete; compare it with /etc/corosync/corosync.conf and repair it before importing", host)
	}
	f = &Found{First: s.Hostname, Conf: s.Conf.Resolved(s), Members: s.Members, Nodes: []pve.NodeState{s}}
	f.reached = []existing.Node{{Name: f.First, Conn: conn}}
	if err := f.shared(ctx, s.Hostname, conn); err != nil {
		return nil, nil, err
	}
	if f.Conf != nil {
		notes = f.others(ctx, s, peers)
	}
	if err := f.askCeph(ctx); err != nil {
		return nil, nil, err
	}
	if f.Ceph != nil {
		notes = append(notes, f.disks(ctx)...)
	}
	for _, more := range iter.Map(f.reached, func(n *existing.Node) []string { return otherLines(ctx, *n, n.Name == f.First) }) {
		notes = append(notes, more...)
	}
	f.traits = traits.ByName(modules)
	f.Objects = existing.List(ctx, modules, f.reached)
	for _, l := range f.Objects {
		if l.Err != nil && makesGuests(l.Module) && ctx.Err() == nil {
			return nil, nil, guestsUnread(l.Err.Error())
		}
	}
	return f, notes, ctx.Err()
}

// guestsUnread fails an import: guests are read only on request, so a site without them is not what was asked for.
func guestsUnread(why string) error {
	return fmt.Errorf("the guests could not be read, so nothing was written: %s (check: ls /etc/pve/nodes/*/*); "+
		"try again, or omit --guests", why)
}

// shared reads what every node has alike.
func (f *Found) shared(ctx context.Context, node string, conn transport.Conn) error {
	var err error
	if f.HA, err = ha.Read(ctx, node, conn); err != nil {
		return err
	}
	if f.Storage, err = storage.Read(ctx, node, conn); err != nil {
		return err
	}
	// A file without what could not be read would look whole.
	for _, name := range []string{"resources", "groups", "rules"} {
		if why, bad := f.HA.Unread[name]; bad {
			return fmt.Errorf("%s: reading HA's %s failed: %s (check: ls -l /etc/pve/ha; systemctl status pve-cluster)", node, name, why)
		}
	}
	if why := f.Storage.Missing("storages", "replication", "jobs", "guests"); why != "" {
		return fmt.Errorf("%s: %s (check: ls -l /etc/pve; systemctl status pve-cluster)", node, why)
	}
	options := transport.Command{Argv: []string{"timeout", "10", "cat", string(pve.DatacenterFile)}, Timeout: 30 * time.Second}
	r, err := conn.Run(ctx, options)
	if err != nil {
		return err
	}
	switch {
	case r.Exit == 0:
		f.Options = r.Stdout
	case !strings.Contains(string(r.Stderr), "No such file or directory"):
		return fmt.Errorf("%s: cannot read the datacenter options: %w", node, r.Err(options))
	}
	if f.Rest, err = readRest(ctx, conn); err != nil {
		return fmt.Errorf("%s: cannot list the files in /etc/pve: %w", node, err)
	}
	return nil
}

// askCeph reads Ceph's state on a node that can ask for it.
func (f *Found) askCeph(ctx context.Context) error {
	var names []string
	conns := map[string]transport.Conn{}
	for _, n := range f.reached {
		names = append(names, n.Name)
		conns[n.Name] = n.Conn
	}
	cluster, err := ceph.ReadAny(ctx, names, func(_ context.Context, name string) (transport.Conn, error) {
		return conns[name], nil
	})
	if err != nil {
		return err
	}
	if cluster.Conf.Inited() && cluster.Answers {
		f.Ceph = cluster
	} else if cluster.Conf.Inited() {
		f.CephProblem = "it is set up but is not responding: " + cluster.Silence
	}
	if f.Ceph != nil && cluster.Map.Stretch {
		f.Stretch, err = ceph.ReadStretch(ctx, conns[cluster.From], cluster.Map.StretchKind)
	}
	return err
}

// others reads the other members at once.
func (f *Found) others(ctx context.Context, first pve.NodeState, peers Peers) (notes []string) {
	states, conns := make([]pve.NodeState, len(f.Conf.Nodes)), make([]transport.Conn, len(f.Conf.Nodes))
	aliased := make([]bool, len(f.Conf.Nodes))
	p := pool.New().WithMaxGoroutines(32)
	for i, n := range f.Conf.Nodes {
		if n.Name == first.Hostname {
			states[i] = first
			continue
		}
		p.Go(func() {
			states[i], conns[i] = f.readByAlias(ctx, n.Name, first, peers)
			if aliased[i] = conns[i] != nil; aliased[i] {
				return
			}
			conn, err := peers.Connect(ctx, n.Name, f.address(n.Name))
			if err != nil {
				states[i] = pve.NodeState{Host: n.Name, Hostname: n.Name, Err: err}
				return
			}
			states[i], conns[i] = pve.ReadNode(ctx, n.Name, conn, pve.Options{}), conn
		})
	}
	p.Wait()
	for i, s := range states {
		if aliased[i] {
			f.aliased = append(f.aliased, s.Host)
		}
		if conns[i] != nil {
			f.reached = append(f.reached, existing.Node{Name: f.Conf.Nodes[i].Name, Conn: conns[i]})
		}
		if s.Err != nil {
			notes = append(notes, fmt.Sprintf("%s could not be read, so only its cluster membership is known: %v", s.Host, s.Err))
		}
	}
	f.Nodes = states
	return notes
}

// readByAlias returns no connection unless the node's alias leads to this member: another cluster may have the same names.
func (f *Found) readByAlias(ctx context.Context, name string, first pve.NodeState, peers Peers) (pve.NodeState, transport.Conn) {
	if !peers.HasAlias(ctx, name, f.address(name)) {
		return pve.NodeState{}, nil
	}
	conn, err := peers.Connect(ctx, name, name)
	if err != nil {
		return pve.NodeState{}, nil
	}
	s := pve.ReadNode(ctx, name, conn, pve.Options{})
	if s.Hostname != name || s.ConfSum != first.ConfSum {
		return pve.NodeState{}, nil
	}
	return s, conn
}

// disks reads on which disks OSDs lie.
func (f *Found) disks(ctx context.Context) (notes []string) {
	f.CephNodes = map[string]*ceph.Node{}
	for _, n := range f.reached {
		node := ceph.ReadNode(ctx, n.Name, n.Conn)
		if node.Err != nil {
			notes = append(notes, fmt.Sprintf("the disks of %s could not be read: %v", n.Name, node.Err))
			continue
		}
		f.CephNodes[n.Name] = node
	}
	return notes
}

// address is what the cluster knows a node by: what its name stands for, else its first link.
func (f *Found) address(name string) string {
	if m, ok := f.Members.Member(name); ok && m.IP != "" {
		return m.IP
	}
	if n, ok := f.Conf.Node(name); ok {
		for _, number := range f.Conf.LinkNumbers() {
			if n.Links[number] != "" {
				return n.Links[number]
			}
		}
	}
	return name
}
