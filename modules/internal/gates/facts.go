package gates

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/sourcegraph/conc/pool"
)

// Facts are what the gates are judged by, read at one time.
type Facts struct {
	spares []string // the nodes that the run skips because they are off
	Node   string
	// Proxmox says that the node has Proxmox VE. Err is why it could not be read.
	Proxmox bool
	Err     error
	// States are what the nodes of the cluster say, the node itself included.
	States []pve.NodeState
	// Offline are nodes that are switched off, for a caller that has no States.
	Offline []string
	// HA is what the HA manager says; nil if no quorate node could tell.
	HA *ha.State
	// Running are the guests whose processes exist on the node, with an error if that could not be told.
	Running    map[int]guest.Kind
	RunningErr error
	// Workers are tasks that run on the node, and migrations elsewhere that lead to it.
	Workers    []Worker
	WorkersErr error
	// Ceph is nil where no Ceph is configured.
	Ceph *CephFacts
	// Own are the node's answers to all reads, those of ReadOptions.Extra included.
	Own frame.Answers
	// Mons and OSDs are the monitors and OSDs that have a folder on the node, in use or not.
	Mons []string
	OSDs []int

	// served is what the cluster loses with the storages that the node serves.
	served infra.Outage
	// deviceWork is the unfinished work on the QDevice's host.
	deviceWork []infra.Harm
}

// ReadOptions say what is read beyond what the gates need, and what is not.
type ReadOptions struct {
	// Away are nodes that are not asked for what all nodes have alike.
	Away []string
	// Extra is read on the node itself, in the same round trip.
	Extra []frame.Read
	// NoStop leaves out the question whether Ceph bears a stop, NoGuests that for running guests and tasks, NoCeph all of Ceph.
	NoStop, NoGuests, NoCeph bool
	// AllBackups counts the backups of the other nodes among the node's tasks.
	AllBackups bool
	// Clients looks for guests on other nodes that need a storage which the node serves.
	Clients bool

	// noVotes and noLinks are set if no selected gate needs these answers of corosync.
	noVotes, noLinks bool
	// noOthersGate is set if no selected gate refuses an offline node.
	noOthersGate bool
	// deviceWork asks for unfinished work on the QDevice's host.
	deviceWork bool
	// poll is set by a Poller.
	poll *frame.Poll
}

const (
	readSeconds  = 10
	probeTimeout = 60 * time.Second
)

// membership are the reads by which the nodes are compared.
var membership = pve.MembershipReads(pve.CorosyncQuery{Votes: true, Links: true})

var (
	cephRead = frame.Read{Name: "ceph_conf", Family: forms.Gates, Seconds: readSeconds, Pmxcfs: true, Command: `sh -c '` + frame.Present +
		`if present /etc/pve/ceph.conf; then echo yes; elif [ -L /etc/pve/local ]; then echo no; else stat /etc/pve/local >/dev/null && echo no; fi'`}
	ownReads = []frame.Read{
		{Name: "version", Family: forms.Gates, Seconds: readSeconds, Command: `sh -c 'if [ -e /usr/bin/pveversion ]; then echo pve; fi'`},
		{Name: "ceph_dirs", Seconds: readSeconds, Command: `sh -c 'for d in /var/lib/ceph/osd/ceph-* /var/lib/ceph/mon/ceph-*; do if [ -d "$d" ]; then echo "${d#/var/lib/ceph/}"; fi; done'`},
	}
)

func probe(reads ...[]frame.Read) transport.Command {
	return frame.Command(probeTimeout, slices.Concat(reads...)...)
}

// witnesses are how many of the others are asked for what all have alike.
const witnesses = 2

// reader collects facts.
type reader struct {
	locations []infra.Location // guarded by mu
	coverage  infra.Coverage   // guarded by mu
	// unlocated has a harm for each node whose locations are not understood. It is guarded by mu.
	unlocated []infra.Harm

	t    module.Target
	o    ReadOptions
	node string
	mu   sync.Mutex
	f    Facts
	said map[string]frame.Answers
	// began is when the reading began. Only what passes from then on is measured by the clock of this machine.
	began time.Time
}

// Read reads everything that the gates rest on: each node in one round trip, then Ceph.
func Read(ctx context.Context, t module.Target, node string, o ReadOptions) Facts {
	r := &reader{t: t, o: o, node: node, f: Facts{Node: node, spares: t.Rules().OfflineNodes()}, said: map[string]frame.Answers{}, began: time.Now()}
	names := clusterOf(t, node)
	r.f.States = make([]pve.NodeState, len(names))
	if o.Clients {
		r.coverage = infra.NewCoverage(names, o.Away)
	}
	all := pool.New().WithMaxGoroutines(64)
	asked := 0
	otherProbe := r.probe()
	for i, name := range names {
		command := otherProbe
		switch {
		case name == node:
			command = r.probe([]frame.Read{cephRead}, ownReads, o.Extra)
		case asked < witnesses && !slices.Contains(o.Away, name):
			command = r.witnessProbe()
			asked++
		}
		all.Go(func() { r.f.States[i] = r.ask(ctx, name, command) })
	}
	if !o.NoGuests {
		all.Go(func() { r.running(ctx) })
	}
	all.Wait()
	r.readClients(ctx)
	r.own()
	r.elsewhere(ctx)
	r.readDeviceWork(ctx)
	if !o.NoCeph {
		r.askCeph(ctx)
	}
	return r.f
}

// probe returns the command with the reads that every node answers, and some more.
func (r *reader) probe(more ...[]frame.Read) transport.Command {
	// Without a third node to ask, only corosync's votes tell whether the peer is down.
	mayLackWitness := len(r.f.States) <= 2 || len(r.f.spares) > 0
	q := pve.CorosyncQuery{Votes: !r.o.noVotes || mayLackWitness, Links: !r.o.noLinks}
	return probe(pve.MembershipReads(q), taskReads, slices.Concat(more...))
}

// witnessProbe also asks for what all nodes have alike.
func (r *reader) witnessProbe() transport.Command {
	return r.probe([]frame.Read{cephRead}, ha.ReadsBesideNode())
}

// clusterOf are the nodes of the cluster that a node is in, by the inventory.
func clusterOf(t module.Target, node string) []string {
	if c := t.Cluster(); c != nil && slices.Contains(c.Nodes, node) {
		return c.Nodes
	}
	if h, ok := t.Site().Host(node); ok && h.Cluster != "" {
		for _, c := range t.Site().Clusters {
			if c.Name == h.Cluster {
				return c.Nodes
			}
		}
	}
	return []string{node}
}

// ask reads one node.
func (r *reader) ask(ctx context.Context, host string, command transport.Command) pve.NodeState {
	failed := func(err error) pve.NodeState {
		return pve.NodeState{Host: host, Err: err, Unread: map[string]string{}}
	}
	conn, err := r.t.Conn(ctx, host)
	if err != nil {
		return failed(err)
	}
	var ahead []transport.Command
	if r.o.Clients {
		ahead = append(ahead, infra.Probe)
	}
	if r.o.poll != nil {
		conn = r.o.poll.Wrap(host, conn)
	}
	asked := time.Since(r.began)
	answers, err := frame.Ask(ctx, conn, command, ahead...)
	answered := time.Since(r.began)
	if answers.Ahead.Complete() {
		r.addLocations(host, answers.Ahead.Results[0])
	}
	if err != nil {
		return failed(err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.said[host] = answers
	state := pve.NodeOf(host, answers)
	state.Clock = pve.NewClockReading(host, state.Time, asked, answered)
	return state
}

func (r *reader) running(ctx context.Context) {
	r.f.Running, r.f.RunningErr = members.Read(ctx, r.t, r.node, guest.ReadRunning)
}

// own takes what the node says of itself.
func (r *reader) own() {
	r.f.Err, r.f.Own = r.f.ownState().Err, r.said[r.node]
	text, why := r.f.Own.Get("version").Found()
	r.f.Proxmox = r.f.Err != nil || why != "" || strings.TrimSpace(string(text)) == "pve"
	r.tasks()
}

// elsewhere takes what all nodes have alike from a quorate one, the two that were asked for it first.
func (r *reader) elsewhere(ctx context.Context) {
	if r.f.besideSpare() {
		own := r.said[r.node]
		if r.ask(ctx, r.node, r.witnessProbe()).Err == nil {
			r.f.HA = ha.Of(r.node, r.said[r.node])
		}
		r.said[r.node] = own
		return
	}
	for pass := range 2 {
		for i, s := range r.f.States {
			if s.Host == r.node || s.Err != nil || !s.Writable || slices.Contains(r.o.Away, s.Host) {
				continue
			}
			if !r.said[s.Host].Has("ha_manager") {
				if pass == 0 {
					continue
				}
				r.f.States[i] = r.ask(ctx, s.Host, r.witnessProbe())
			}
			if answers := r.said[s.Host]; r.f.States[i].Err == nil {
				r.f.HA = ha.Of(s.Host, answers)
				return
			}
		}
	}
}

// ReadStates reads the membership of each node in one round trip, and times the answers. With links, the facts and the
// state of HA are enough for Preview.
func ReadStates(
	ctx context.Context, hosts []string, q pve.CorosyncQuery, connect func(context.Context, string) (transport.Conn, error), ahead ...transport.Command,
) Facts {
	began := time.Now()
	return Facts{States: wait.All(hosts, 64, func(host string) pve.NodeState {
		conn, err := connect(ctx, host)
		if err != nil {
			return pve.NodeState{Host: host, Err: err}
		}
		asked := time.Since(began)
		s := pve.ReadMembership(ctx, host, conn, q, ahead...)
		s.Clock = pve.NewClockReading(host, s.Time, asked, time.Since(began))
		return s
	})}
}
