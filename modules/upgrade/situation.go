package upgrade

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/failure"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/moves"
	"github.com/sourcegraph/conc"
	"github.com/sourcegraph/conc/pool"
)

// world is a cluster as it is now, for those that empty its nodes and fill them again.
type world struct {
	spares []string // the nodes that the run skips because they are off
	*guest.Site
	states []pve.NodeState
	// seen has the same states for the gates, with the clocks.
	seen gates.Facts
	// answers are those of all nodes, also of those that the cluster does not see.
	answers map[string]*guest.Node
	// actor is the node on which commands for the cluster are run and files of /etc/pve are read.
	actor string
	ceph  *ceph.Cluster // nil without Ceph
	// silence is why Ceph, which is there, says nothing.
	silence string
	// cephUnread has the refusals for Ceph's answers that are not understood.
	cephUnread module.Refusals
	// unreadQueries is the unread output of the server locator, the list of VMs and the migration checks.
	unreadQueries unparsedByNode
	// ledgers are those of the nodes that are out of service; only readClusterWithOptionalLinks reads them.
	ledgers map[string]*ledger
	// latest also has the last closed ledger of the other nodes.
	latest map[string]*ledger

	successors reusedGuestIDs
	servers    infra.Servers
	// disconnected are the nodes that only assumeRejoined counts as online.
	disconnected []string
	// restarted are those of them whose cluster services the rollback starts first.
	restarted []string
}

// look reads the cluster. Nodes that are away are asked nothing; the actor is another than avoid if there is one. Everything is
// asked at once, of the node that will do for it as long as it is well; should it turn out not to be, another is asked.
func look(ctx context.Context, t module.Target, avoid string, away []string) (*world, error) {
	return lookWith(ctx, t, avoid, away, false)
}

// lookWith is look that can also read corosync's links, and send commands ahead of the read of each node's state.
func lookWith(ctx context.Context, t module.Target, avoid string, away []string, links bool, ahead ...transport.Command) (*world, error) {
	if t.Cluster() == nil {
		return nil, errNoCluster
	}
	names := t.Cluster().Nodes
	asked := lists.Without(names, away...)
	w := &world{spares: t.Rules().OfflineNodes()}
	first := likely(offline.Without(t, asked), avoid)
	var site *guest.Site
	var nodes map[string]*guest.Node
	var told world // what Ceph told
	settled := false
	var all conc.WaitGroup
	all.Go(func() {
		w.seen = gates.ReadStates(ctx, asked, pve.CorosyncQuery{Votes: true, Links: links}, t.Conn, ahead...)
	})
	all.Go(func() {
		all := guest.Site{Nodes: map[string]*guest.Node{}}
		all.ReadNodesAfter(ctx, asked, t.Conn, infra.Probe)
		nodes = all.Nodes
	})
	if first != "" {
		all.Go(func() { site, _ = moves.ReadFrom(ctx, t, first) })
		all.Go(func() { settled = told.askCeph(ctx, t, []string{first}) })
	}
	all.Wait()
	excuseUnparsed(t, nodes)
	w.states = w.seen.States
	var unread module.Refusals
	for _, name := range w.actors(avoid, away) {
		if name != first || site == nil {
			var err error
			if site, err = moves.ReadFrom(ctx, t, name); err != nil {
				unread = append(unread, refuseOutput(name, forms.EssentialUnreadIn(err))...)
				continue
			}
		}
		w.Site, w.actor = site, name
		w.takeNodes(nodes)
		w.findReusedGuestIDs(t)
		w.discountBackups(ctx, t)
		w.findServers(t, away)
		w.ReadFiles(ctx, t.Conn)
		w.recordCensus(t)
		if w.ceph, w.silence = told.ceph, told.silence; name != first || !settled {
			w.askCeph(ctx, t, w.actors(avoid, nil))
		}
		return w, nil
	}
	for _, s := range w.states {
		unread = append(unread, refuseOutput(s.Host, forms.EssentialUnreadIn(s.NotUnderstood.Err()))...)
	}
	if len(unread) > 0 {
		return nil, unread
	}
	return nil, module.Refusals{{
		Host: avoid, Gate: "read the state of the guests", Saw: w.noActor(), Want: "a quorate node with a readable /etc/pve", Look: "pvecm status; ls /etc/pve/nodes", Fix: "bring offline nodes back",
	}}
}

// discountBackups gives guests the state that they will have after their backups. A container that its backup has shut down counts
// as running, and a VM whose QEMU runs only for a backup as stopped. QEMU itself is asked, since the cluster's status is some seconds old.
func (w *world) discountBackups(ctx context.Context, t module.Target) {
	for i, g := range w.Guests {
		n := w.Nodes[g.Node]
		if n != nil && n.Err == nil && isShutDownByBackup(ctx, t, g) {
			n.Running[g.ID] = guest.CT
		}
		inDoubt := g.Lock == "backup" || g.Status == "prelaunch"
		if !inDoubt || n == nil || n.Running[g.ID] != guest.VM {
			continue
		}
		if state, err := moves.QEMUState(ctx, t, g.Node, g.ID); err == nil { // else the cluster's word stands
			w.Guests[i].Status = state
		}
		if onlyForBackup(w.Guests[i]) {
			delete(n.Running, g.ID)
		}
	}
}

// likely is the node that will be the actor if all are well.
func likely(asked []string, avoid string) string {
	for _, name := range asked {
		if name != avoid {
			return name
		}
	}
	return avoid
}

// takeNodes takes what nodes told of themselves, but for those that the cluster does not see.
func (w *world) takeNodes(nodes map[string]*guest.Node) {
	w.answers = nodes
	for name, n := range nodes {
		if w.Online(name) {
			w.Nodes[name] = n
		}
	}
}

// actors are the nodes that may act, the best first.
func (w *world) actors(avoid string, away []string) []string {
	var out, last []string
	for _, s := range w.states {
		switch {
		case s.Err != nil || !s.Writable || slices.Contains(away, s.Host):
		case s.Host == avoid:
			last = append(last, s.Host)
		default:
			out = append(out, s.Host)
		}
	}
	return append(out, last...)
}

func (w *world) noActor() string {
	var failed []error
	for _, s := range w.states {
		if s.Err != nil {
			failed = append(failed, s.Err)
		}
	}
	return errors.Join(append(failed, errors.New("no reachable node is quorate and lists all of its guests"))...).Error()
}

// askCeph reads Ceph's state from the first of some nodes that has a way to it. It reports whether others need not be asked.
func (w *world) askCeph(ctx context.Context, t module.Target, nodes []string) bool {
	if len(nodes) == 0 {
		return false
	}
	c, err := ceph.ReadAny(ctx, nodes, t.Conn)
	w.cephUnread = nil
	if err == nil {
		w.cephUnread = refuseOutput(c.From, c.NotUnderstood)
	}
	switch {
	case err != nil:
		w.silence = err.Error()
	case c.Conf == nil && len(c.Unread) == 0:
		w.silence = ""
		return true // no Ceph
	case c.Answers:
		w.ceph, w.silence = c, ""
		return true
	case c.Unread["conf"] != "":
		w.silence = "cannot determine whether Ceph is configured: " + c.Unread["conf"]
	default:
		w.silence = c.Silence
	}
	return false
}

// ballot is who votes.
func (w *world) ballot() pve.Ballot { return failure.BallotOf(w.states, w.Online) }

// consult asks Proxmox VE itself about the guests that run on some nodes: it is the authority on what can move (reference §6.4). Of those that
// something is at work on it would only say that; they are waited for.
func (w *world) consult(ctx context.Context, t module.Target, nodes []string) map[int]guest.Preconditions {
	byNode := map[string][]guest.Guest{}
	var leaving []guest.Guest
	for _, g := range w.Guests {
		busy := g.Lock != "" || g.ByHA() && g.Managed.Service.State != "started"
		if runs, sure := w.Runs(g); w.HasPreconditions(g) && runs && sure && !busy && slices.Contains(nodes, g.Node) {
			byNode[g.Node], leaving = append(byNode[g.Node], g), append(leaving, g)
		}
	}
	out := map[int]guest.Preconditions{}
	var mu sync.Mutex
	asking := pool.New().WithMaxGoroutines(64)
	for node, all := range byNode {
		asking.Go(func() {
			var said map[int]guest.Preconditions
			conn, err := t.Conn(ctx, node)
			if err == nil {
				said, err = guest.ReadPreconditions(ctx, node, conn, all)
			}
			mu.Lock()
			defer mu.Unlock()
			for _, g := range all {
				if p, answered := said[g.ID]; answered {
					w.unreadQueries.add(node, forms.EssentialUnreadIn(p.NotUnderstood))
					if p.NotUnderstood != nil && rollbacks.Tolerates(t).BrokenTools {
						// Such an answer is no reason to stop the guest. pxrun's own checks decide, and the migration repeats this one.
						continue
					}
					if g.ByHA() { // whom its rules keep it apart from moves too: where it may go then is foretold by the rules
						p = p.Without(guest.HARule, guest.StorageMissing, guest.MappingMissing)
					}
					out[g.ID] = p.Without(guest.OlderTarget) // The answer is for today's versions, and the simulation knows those to come.
				} else {
					out[g.ID] = guest.Preconditions{Kind: g.Kind, Refused: err.Error()}
				}
			}
		})
	}
	asking.Wait()
	w.AdoptLocks(out)
	moves.AskPlugins(ctx, t, w.Site)
	w.ReadLeftovers(ctx, t.Conn, leaving)
	return out
}

// oneStream is about what SSH carries of one guest, however fast the network is.
const oneStream = 8 * guest.GigabitSpeed

// speeds are what the times of moves are reckoned from: the slowest link over which guests go, and what is allowed to each.
func (w *world) speeds(args drainArgs) rolling.Speeds {
	s := rolling.Speeds{Workers: args.Parallel, Limit: args.Move}
	network, _ := netip.ParsePrefix(w.MigrationNetwork)
	var slowest int64
	for _, member := range w.Members.Nodes {
		n := w.Nodes[member.Name]
		if n == nil {
			continue
		}
		own, _ := netip.ParseAddr(member.IP)
		for addr, mbit := range n.Speeds {
			if on := addr == own && !network.IsValid() || network.IsValid() && network.Contains(addr); on && (slowest == 0 || mbit < slowest) {
				slowest = mbit
			}
		}
	}
	s.Network = guest.GigabitSpeed * guest.Speed(slowest) / 1000
	if w.MigrationType != "insecure" {
		s.Each = oneStream
	}
	if limit := guest.Speed(cmp.Or(args.Bwlimit, w.MigrationLimit)) << 10; limit > 0 && (s.Each == 0 || limit < s.Each) {
		s.Each = limit
	}
	return s
}

// buckets are the hosts of the CRUSH map that a node's OSDs hang in; none if it has no OSD.
func (w *world) buckets(node string) []string {
	var out []string
	if w.ceph == nil {
		return nil
	}
	for _, o := range w.ceph.Map.OSDs {
		if o.Node() == node && o.Host != "" {
			out = lists.AppendNew(out, o.Host)
		}
	}
	slices.Sort(out)
	return out
}

// nooutSet reports whether noout is set for a host of the CRUSH map.
func (w *world) nooutSet(bucket string) bool {
	return w.ceph != nil && w.ceph.Map.HasOn(bucket, "noout")
}
