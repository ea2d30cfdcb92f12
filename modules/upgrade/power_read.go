package upgrade

import (
	"context"
	_ "embed"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// This file reads a cluster for the modules that stop and start it as a whole: power_off, power_on and power_restore.
// Nodes may be off and quorum may be missing, so readPowerView never fails. It returns a powerView with whatever could
// be read. That includes the shutdown record, the file in which power_off lists what must be restored.

// powerView is the state of a cluster that is stopping or starting, as far as it could be read.
type powerView struct {
	nodes                map[string]powerNode // the reachable nodes
	up, unreachableNodes []string
	unreachableErr       error // the errors of the unreachable nodes
	record               power.Record
	// site holds the guests' configuration, from a node with quorum if possible. It is empty if no node can read /etc/pve.
	site    *guest.Site
	servers infra.Servers
}

// readPowerNodes reads the nodes in parallel, with a timeout.
func readPowerNodes(ctx context.Context, t module.Target, nodes []string, within time.Duration) *powerView {
	v := &powerView{nodes: map[string]powerNode{}, record: power.Record{}, site: &guest.Site{}}
	var mu sync.Mutex
	v.unreachableErr = onEach(ctx, nodes, within, func(ctx context.Context, node string) error {
		n, err := readPowerNode(ctx, t, node)
		if err == nil {
			mu.Lock()
			defer mu.Unlock()
			v.nodes[node] = n
			v.record.Add(n.record)
		}
		return err
	})
	for _, node := range nodes {
		if _, answers := v.nodes[node]; answers {
			v.up = append(v.up, node)
		} else {
			v.unreachableNodes = append(v.unreachableNodes, node)
		}
	}
	return v
}

// readPowerView calls readPowerNodes, and also reads the guests' configuration.
func readPowerView(ctx context.Context, t module.Target, nodes []string, within time.Duration) *powerView {
	v := readPowerNodes(ctx, t, nodes, within)
	ctx, cancel := context.WithTimeout(ctx, 2*within)
	defer cancel()
	v.readGuestConfigs(ctx, t)
	return v
}

// readGuestConfigs sets v.site from the first node that has quorum, or else from a node without it. If no node answers,
// v.site stays empty.
func (v *powerView) readGuestConfigs(ctx context.Context, t module.Target) {
	var mu sync.Mutex
	// Ask tries the nodes, possibly several at once, until one call returns no error.
	_, _ = members.Ask(ctx, v.up, func(ctx context.Context, node string) (*guest.Site, error) {
		s, err := members.Read(ctx, t, node, guest.Read)
		if err != nil {
			return nil, err
		}
		mu.Lock()
		defer mu.Unlock()
		// Keep an answer without quorum until a better one arrives. The error makes Ask go on to other nodes.
		if !v.quorate() && s.Members != nil {
			v.site = s
		}
		if !v.quorate() {
			return nil, errNoQuorum
		}
		return s, nil
	})
}

var errNoQuorum = errors.New("no node has quorum and can read /etc/pve")

// quorate reports whether the guests were read from a node that has quorum, or that belongs to no cluster.
func (v *powerView) quorate() bool {
	return v.site.Members != nil && (v.site.Quorate || v.site.Members.Cluster == nil)
}

// runs reports whether a guest is running on any reachable node. If the guest's node is unreachable, it also uses the
// cluster's status.
func (v *powerView) runs(g guest.Guest) bool {
	if _, answers := v.nodes[g.Node]; !answers && v.site.Online(g.Node) {
		if running, _ := v.site.Runs(g); running {
			return true
		}
	}
	return len(v.nodesWhere(func(n powerNode) bool { return slices.Contains(n.running, g.SID()) })) > 0
}

func (v *powerView) nodesWhere(is func(powerNode) bool) []string {
	return lists.Filter(v.up, func(node string) bool { return is(v.nodes[node]) })
}

func (v *powerView) guestsWhere(is func(guest.Guest) bool) []guest.Guest {
	return lists.Filter(v.site.Guests, is)
}

// cephNodes are the nodes through which Ceph can be asked.
func (v *powerView) cephNodes() []string {
	if monitors := v.nodesWhere(func(n powerNode) bool { return n.hasMonitor }); len(monitors) > 0 {
		return monitors
	}
	return v.nodesWhere(func(n powerNode) bool { return n.hasCephConfig })
}

// askCeph returns Ceph's status and flags; nil if the cluster has no Ceph.
func (v *powerView) askCeph(ctx context.Context, t module.Target) (*ceph.Cluster, error) {
	if len(v.cephNodes()) == 0 {
		return nil, nil
	}
	return members.Ask(ctx, v.cephNodes(), func(ctx context.Context, node string) (*ceph.Cluster, error) {
		c, err := members.Read(ctx, t, node, ceph.ReadCluster)
		switch {
		case err != nil:
			return c, err
		case c.Answers: // Ceph has responded
			return c, nil
		case c.Conf == nil && len(c.Unread) == 0: // everything was read, and there is no ceph.conf
			return nil, nil
		}
		return nil, errors.New("cannot query Ceph: " + c.Silence) // Silence says why Ceph gave no answer
	})
}

// powerNode is the state that a node can report without /etc/pve, during the stop or start of a whole cluster.
type powerNode struct {
	bootID  string
	running []string // the running guests, such as "vm:100"
	record  string   // the text of the node's shutdown record

	hasMonitor    bool // the node has a Ceph monitor
	hasCephConfig bool
	haRunning     bool // one of the two HA services has not stopped yet
	haOff         bool // one of the two HA services is not active

	offScheduled bool // pxrun has scheduled the node's power-off
	poweringOff  bool // that power-off has begun
	stopping     bool // the node is shutting down, for any reason
}

// powerNodeScript prints one fact on each line, then the line "record", and then the shutdown record.
var powerNodeScript = guest.RunningFunc + shellfile.Fill(powerNodeFile,
	"schedule", power.ScheduleDir, "powering_off", power.PoweringOffFile, "record", power.File)

//go:embed power_node.sh
var powerNodeFile string

func readPowerNode(ctx context.Context, t module.Target, node string) (powerNode, error) {
	var n powerNode
	out, err := outputOf(ctx, t, node, "read guests and "+power.File, transport.Command{Script: powerNodeScript, Timeout: time.Minute})
	if err != nil {
		return n, err
	}
	head, record, _ := strings.Cut(out, "\nrecord\n")
	lines := strings.Split(head, "\n")
	has := func(words ...string) bool {
		return lists.Overlap(words, lines)
	}
	n = powerNode{
		bootID:        strings.TrimPrefix(lines[0], "boot "),
		record:        record,
		hasMonitor:    has("monitor"),
		hasCephConfig: has("ceph"),
		haRunning:     has("active", "activating", "deactivating"),
		haOff:         has("inactive", "failed", "deactivating"),
		offScheduled:  has("ordered"),
		poweringOff:   has("going"),
		stopping:      has("stopping"),
	}
	n.running = slices.DeleteFunc(lines, func(l string) bool { return !strings.HasPrefix(l, "vm:") && !strings.HasPrefix(l, "ct:") })
	return n, nil
}

// isRebooting reports whether something other than pxrun is shutting the node down, which cancels the scheduled
// power-off.
func (n powerNode) isRebooting() bool { return n.stopping && !n.poweringOff }
