// Package health judges a cluster: membership and votes, the nodes, high availability, Ceph, storages, guests. It reads each
// node in one round trip, decides on values, and gives findings with the command to look and the remedy (reference §12.3).
package health

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

const (
	readSeconds = 10
	// cephSeconds bounds the question to the monitors: without a quorum of them the client hangs for minutes.
	// It equals the limit of sharesRead, so that both share a worker.
	cephSeconds  = 15
	probeTimeout = 60 * time.Second
)

func read(name, command string) frame.Read {
	return frame.Read{Name: name, Seconds: readSeconds, Command: command, Pmxcfs: strings.Contains(command, "/etc/pve/")}
}

// nodeReads are what a node alone can tell, beyond its state.
var nodeReads = []frame.Read{
	script("h_load", `read -r up </proc/uptime && read -r load </proc/loadavg && printf "%s\n" "$up" "$load"`),
	read("h_started", `cat /etc/pve/.version`),
	SpaceRead,
	journalRead,
	read("h_failed", FailedUnitsCommand),
	read("h_replication", "cat "+storage.ReplicationState),
	read("h_cert", `openssl x509 -enddate -noout -in /etc/pve/local/pve-ssl.pem`),
	read("h_tasks", `tail -n 30 /var/log/pve/tasks/index`),
	read("h_watchdog", "cat /sys/class/watchdog/watchdog0/identity"),
	ceph.OSDStatesRead,
	read("h_ceph_installed", "sh -c "+shellescape.Quote(ceph.IfDaemons+`dpkg-query -W -f '${Version}' ceph-base`)),
	drainrecord.JobsRead,
	drainrecord.RecordRead,
	read("h_stop", "cat "+power.File),
}

var (
	storageTimeRead = read("h_storage_time", `stat -c %Y /etc/pve/storage.cfg`)
	monitorsRead    = script("h_mons", frame.Present+`present /etc/pve/ceph.conf && grep "^\[mon\." /etc/pve/ceph.conf`)
)

// sharedReads are what every quorate node has alike. They are asked of two nodes, so that one may be away.
var sharedReads = []frame.Read{
	pve.RRDFile.Read("h_rrd"),
	StorageConfigRead,
	storageTimeRead,
	guestsRead,
	updateRead,
	read("h_lease", `sh -c '`+frame.ReadIfPresent+`' sh /etc/pve/priv/pxrun-lease.json`),
	monitorsRead,
}

var (
	nodeProbe   = sync.OnceValue(func() transport.Command { return probeWith(false) })
	sharedProbe = sync.OnceValue(func() transport.Command { return probeWith(true) })
	firstProbe  = sync.OnceValue(func() transport.Command { return probeWith(true, cephRead) })
)

func probeWith(shared bool, more ...frame.Read) transport.Command {
	return probeOf(readsWith(shared, more))
}

func probeOf(reads []frame.Read) transport.Command {
	return frame.Command(probeTimeout, reads...)
}

func readsWith(shared bool, more []frame.Read) []frame.Read {
	more = lists.AppendNew(slices.Clone(more), packages.NextBootReads()...)
	more = slices.Concat(LocalReads(), more)
	reads := slices.Concat(ownReads(), nodeReads, more)
	if shared {
		reads = slices.Concat(pve.NodeReads(), nodeReads, ha.ReadsBesideNode(), sharedReads, more)
	}
	return reads
}

// ReusableReads are the reads of Read whose answers may be some seconds old. Those of HA are compared with the node's clock.
func ReusableReads() []frame.Read {
	return slices.Concat(nodeReads, LocalReads(), packages.NextBootReads(),
		[]frame.Read{StorageConfigRead, storageTimeRead, monitorsRead, cephRead, cephMapRead()})
}

// ownGuests is the list of guests of a node that is in no cluster. A member's is the same on every node, and long.
const ownGuests = `sh -c 'if [ -e /etc/pve/corosync.conf ]; then echo "{}"; else exec cat /etc/pve/.vmlist; fi'`

// ownReads are the reads of a node's state, without the guests of the cluster.
func ownReads() []frame.Read {
	reads := pve.NodeReads()
	for i := range reads {
		if reads[i].Name == "guests" {
			reads[i] = read("guests", ownGuests)
		}
	}
	return reads
}

// witnesses are how many nodes are asked for what all have alike.
const witnesses = 2

// Probe is what Read runs on the i-th node of a cluster.
func Probe(i int) transport.Command { return probeFor(i == 0, i < witnesses) }

func probeFor(first, shared bool) transport.Command {
	switch {
	case first:
		return firstProbe()
	case shared:
		return sharedProbe()
	}
	return nodeProbe()
}

// Node is what one node says.
type Node struct {
	pve.NodeState
	answers frame.Answers
}

// Snapshot is what the nodes of a cluster said at one time.
type Snapshot struct {
	Nodes []Node
	// shared is the node whose word on what all have alike is taken; -1 if there is none.
	shared int
	// Dead tells a run whose process is known to be gone although its lease is still there. nil: nobody knows.
	Dead func(run, controller string) bool
	// Reserved names, by host, the run that has handed it over for manual work. A node that is off cannot say so itself.
	Reserved map[string]string
	// LastKnown is what the journals say about nodes that cannot be read.
	LastKnown nodestate.Nodes
	// Resolved names the incidents in UpdateFile that are over. Only the next upgrade removes them from the file.
	Resolved []string
}

// Read reads nodes at once, each in one round trip. If none of the first two could tell what all have alike, or both have lost the quorum that
// others have, the others are asked one after the other.
func Read(ctx context.Context, hosts []string, connect Connector) Snapshot {
	return readAll(ctx, hosts, connect, func(host string, shared bool) transport.Command { return probeFor(host == hosts[0], shared) })
}

// Connector gives the connection to a host.
type Connector = func(ctx context.Context, host string) (transport.Conn, error)

func readAll(ctx context.Context, hosts []string, connect Connector, probe func(host string, shared bool) transport.Command) Snapshot {
	s := Snapshot{Nodes: wait.All(hosts, 64, func(host string) Node {
		return readNode(ctx, host, probe(host, slices.Index(hosts, host) < witnesses), connect)
	})}
	s.choose()
	for i := witnesses; i < len(hosts) && !s.decided() && ctx.Err() == nil; i++ {
		if n := s.Nodes[i]; n.Err == nil && (n.Writable || s.shared < 0 && n.Mounted) {
			s.Nodes[i] = readNode(ctx, hosts[i], probe(hosts[i], true), connect)
			s.choose()
		}
	}
	s.shareGuests()
	s.remeasure(ctx, connect)
	s.completeCeph(ctx, connect)
	return s
}

// decided reports whether a quorate node has told what all have alike.
func (s *Snapshot) decided() bool { return s.shared >= 0 && s.Nodes[s.shared].Writable }

// shareGuests gives the members of the cluster the list of its guests, which only some of them were asked for. What a quorate node says counts
// more than what one without quorum remembers.
func (s *Snapshot) shareGuests() {
	if s.shared < 0 || s.Nodes[s.shared].Conf == nil {
		return
	}
	source := s.Nodes[s.shared].NodeState
	for i, n := range s.Nodes {
		if n.Conf != nil && n.Conf.ClusterName == source.Conf.ClusterName && (source.Writable || len(n.NodeState.Guests) == 0) {
			s.Nodes[i].NodeState.Guests = source.Guests
		}
	}
}

func readNode(ctx context.Context, host string, command transport.Command, connect Connector) Node {
	failed := func(err error) Node {
		if ctx.Err() != nil && errors.Is(err, context.DeadlineExceeded) {
			err = context.Cause(ctx)
		}
		return Node{NodeState: pve.NodeState{Host: host, Err: err}}
	}
	conn, err := connect(ctx, host)
	if err != nil {
		return failed(err)
	}
	answers, err := pve.AskSettled(ctx, conn, command)
	if err != nil {
		return failed(fmt.Errorf("read the state of %s: %w", host, err))
	}
	return Node{NodeState: pve.NodeOf(host, answers), answers: answers}
}

// choose takes the word of the first node that is quorate and was asked; a node without quorum may tell old things, and is
// taken when there is no other.
func (s *Snapshot) choose() {
	s.shared = -1
	clustered := slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.Conf != nil })
	for i, n := range s.Nodes {
		outside := clustered && n.ClusterName() == "" // a new or reinstalled node has an /etc/pve of its own
		if !n.answers.Has("h_storage") || !n.answers.Has(guestsRead.Name) || n.Err != nil || outside {
			continue
		}
		if n.Writable {
			s.shared = i
			return
		}
		if s.shared < 0 && n.Mounted {
			s.shared = i
		}
	}
}

// States are the nodes' own states.
func (s Snapshot) States() []pve.NodeState {
	out := make([]pve.NodeState, len(s.Nodes))
	for i, n := range s.Nodes {
		out[i] = n.NodeState
		if n.Err != nil {
			out[i].HandedOverBy = s.Reserved[n.Host]
		}
	}
	return out
}

// errAbsent is the answer to a read of what is not there.
var errAbsent = errors.New("not found")

// text is the answer to a read. A read of something that is not there gives errAbsent.
func (n Node) text(name string, okay ...int) (string, error) {
	a := n.answers.Get(name)
	switch {
	case !n.answers.Has(name):
		return "", errAbsent
	case a.RC == 0 || slices.Contains(okay, a.RC):
		return string(a.Text), nil
	case a.Hung():
		return "", errors.New("no response within the time limit")
	case strings.Contains(string(a.Text), "No such file or directory"), a.RC == 127:
		return "", errAbsent
	}
	return "", errors.New(strings.TrimSpace(string(a.Text)))
}
