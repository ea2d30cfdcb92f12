package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/legacy"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// powerNode is the state that a node can report without /etc/pve, during the stop or start of a whole cluster.
type powerNode struct {
	bootID  string
	running []string // "vm:100"
	// hasMonitor and ceph mean that the node has a Ceph monitor and a Ceph configuration. ha means that an HA service has not
	// stopped yet, and haOff that an HA service is not active.
	hasMonitor, hasCephConfig, haRunning, haOff bool
	// offScheduled means that pxrun has scheduled the node's power-off, and poweringOff that this power-off has begun.
	// stopping means that the node is shutting down for any reason.
	offScheduled, poweringOff, stopping bool
	record                              string
}

const powerNodeScript = guest.RunningFunc + `echo "boot $(cat /proc/sys/kernel/random/boot_id)"
running_guests || exit 1
for d in /var/lib/ceph/mon/*; do [ ! -d "$d" ] || echo monitor; done
[ ! -L /etc/ceph/ceph.conf ] || echo ceph
[ ! -d ` + power.Orders + ` ] || echo ordered
[ ! -e ` + power.Going + ` ] || echo going
systemctl is-system-running
systemctl is-active pve-ha-lrm pve-ha-crm
echo record
[ ! -e ` + power.File + ` ] || cat ` + power.File

func readPowerNode(ctx context.Context, t module.Target, node string) (powerNode, error) {
	var n powerNode
	out, err := outputOf(ctx, t, node, "read guests and "+power.File, transport.Command{Script: powerNodeScript, Timeout: time.Minute})
	if err != nil {
		return n, err
	}
	head, record, _ := strings.Cut(out, "\nrecord\n")
	lines := strings.Split(head, "\n")
	has := func(words ...string) bool {
		return slices.ContainsFunc(words, func(w string) bool { return slices.Contains(lines, w) })
	}
	n = powerNode{
		bootID: strings.TrimPrefix(lines[0], "boot "), record: record, hasMonitor: has("monitor"), hasCephConfig: has("ceph"), offScheduled: has("ordered"),
		haRunning: has("active", "activating", "deactivating"), haOff: has("inactive", "failed", "deactivating"),
		poweringOff: has("going"), stopping: has("stopping"),
	}
	n.running = slices.DeleteFunc(lines, func(l string) bool { return !strings.HasPrefix(l, "vm:") && !strings.HasPrefix(l, "ct:") })
	return n, nil
}

// isRebooting reports whether something other than pxrun is shutting the node down, which cancels the scheduled
// power-off.
func (n powerNode) isRebooting() bool { return n.stopping && !n.poweringOff }

func outputOf(ctx context.Context, t module.Target, host, what string, c transport.Command) (string, error) {
	r, err := members.Try(ctx, t, host, c)
	if err != nil {
		return "", fmt.Errorf("%s: %s: %w", host, what, err)
	}
	if r.Exit != 0 {
		return "", fmt.Errorf("%s: %s: %s", host, what, lastLine(r))
	}
	return string(r.Stdout), nil
}

// onEach calls do for all nodes in parallel, with a timeout.
func onEach(ctx context.Context, nodes []string, within time.Duration, do func(ctx context.Context, node string) error) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	return errors.Join(wait.All(nodes, len(nodes), func(node string) error { return do(ctx, node) })...)
}

// runOnEach runs one command on all nodes at once.
func runOnEach(ctx context.Context, t module.Target, nodes []string, what string, c transport.Command) error {
	return onEach(ctx, nodes, c.Timeout+time.Minute, func(ctx context.Context, node string) error { return runOn(ctx, t, node, what, c) })
}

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
	var mu sync.Mutex
	_, _ = members.Ask(ctx, v.up, func(ctx context.Context, node string) (*guest.Site, error) { // a failure leaves v.site empty
		conn, err := t.Conn(ctx, node)
		if err != nil {
			return nil, err
		}
		s, err := guest.Read(ctx, node, conn)
		if err != nil {
			return nil, err
		}
		mu.Lock()
		defer mu.Unlock()
		if !v.quorate() && s.Members != nil {
			v.site = s
		}
		if !v.quorate() {
			return nil, errNoQuorum
		}
		return s, nil
	})
	return v
}

var errNoQuorum = errors.New("no node has quorum and can read /etc/pve")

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
	return slices.DeleteFunc(slices.Clone(v.up), func(node string) bool { return !is(v.nodes[node]) })
}

func (v *powerView) guestsWhere(is func(guest.Guest) bool) []guest.Guest {
	return slices.DeleteFunc(slices.Clone(v.site.Guests), func(g guest.Guest) bool { return !is(g) })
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
		conn, err := t.Conn(ctx, node)
		if err != nil {
			return nil, err
		}
		c, err := ceph.ReadCluster(ctx, node, conn)
		switch {
		case err != nil, c.Answers:
			return c, err
		case c.Conf == nil && len(c.Unread) == 0:
			return nil, nil
		}
		return nil, errors.New("cannot query Ceph: " + c.Silence)
	})
}

func nooutCommand(verb string) transport.Command {
	return transport.Command{Script: ceph.Concurrent + " osd " + verb + " noout", Mutates: true, Timeout: time.Minute}
}

// wholeCluster returns the nodes of the runbook's cluster, none of which may be left out.
func wholeCluster(t module.Target, gate string) ([]string, error) {
	if t.Cluster() == nil {
		return nil, errNoCluster
	}
	if out := slices.DeleteFunc(slices.Clone(t.Cluster().Nodes), t.Selected); len(out) > 0 {
		return nil, members.LeftOut(gate, out)
	}
	return t.Cluster().Nodes, nil
}

// powerStep is a change that checks its own outcome. facts are the values that its summary shows.
func powerStep(host, id, summary string, apply func(context.Context, module.Target) error, facts ...any) module.Change {
	return module.Change{
		ID: "power/" + id, Host: host, Action: module.Run, Summary: summary, Imperative: true, Apply: apply,
		Facts: legacy.AddedFacts(facts...),
	}
}

// guestList names guests for a plan.
func guestList(guests []guest.Guest) string {
	return strings.Join(lists.Map(guests, guest.Guest.String), ", ")
}

// forGuestsByNode calls do for each guest. Nodes are processed in parallel, and the guests of one node in order.
func forGuestsByNode(ctx context.Context, guests []guest.Guest, do func(context.Context, guest.Guest) error) error {
	var nodes []string
	for _, g := range guests {
		nodes = union(nodes, []string{g.Node})
	}
	return onEach(ctx, nodes, 24*time.Hour, func(ctx context.Context, node string) (err error) {
		for _, g := range guests {
			if g.Node == node && ctx.Err() == nil {
				err = errors.Join(err, do(ctx, g))
			}
		}
		return errors.Join(err, ctx.Err())
	})
}

func setHAState(ctx context.Context, t module.Target, via, sid, state string) error {
	c := transport.Command{Argv: []string{"ha-manager", "set", sid, "--state", state}, Timeout: time.Minute}
	_, err := members.Run(ctx, t, via, "set "+sid+" to "+state, c)
	return err
}
