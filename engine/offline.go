package engine

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// A run can continue without a Proxmox VE node that is switched off, if the user accepts that problem with --accept. Before
// planning, leaveOutOffline finds such nodes and removes them from the hosts of all tasks. A node counts as offline if it
// does not answer (it is silent) and the other nodes confirm that. It is not skipped if this run may have taken it down, or
// if some work would be left without any host.
//
// The Go type node is a task of the runbook (book). Proxmox VE nodes appear here as names, or as offlineNode.

const (
	// redialPause lies between two attempts to connect to a node that is off.
	redialPause = 2 * time.Second
	// assumedExcuse replaces a missing --accept, so that planning continues and the refused plan also shows its other
	// problems.
	assumedExcuse = "caused by an offline node"
)

// offlineNode is a node that is switched off. The run leaves it out, as --limit would.
type offlineNode struct {
	name   string
	excuse checks.Excuse
	// refused says that nobody has accepted the problem, which blocks the plan.
	refused bool
}

func (o offlineNode) problem() checks.Problem {
	return checks.Problem{Check: checks.Offline, Node: o.name}
}

func (o offlineNode) refusal() *module.Refusal {
	return accept.Named(&module.Refusal{
		Host: o.name,
		Gate: "a node is offline",
		Saw:  o.name + " is not responding, and the other nodes report it as offline",
		Want: "all nodes online",
		Look: "pvecm nodes",
		Fix:  "power the node on, or check its power supply and network",
	}, o.problem())
}

// OfflineNodes implements offline.Informed.
func (t *target) OfflineNodes() []string {
	return lists.Map(t.b.offline, func(o offlineNode) string { return o.name })
}

func (b *book) isOffline(host string) bool {
	return slices.ContainsFunc(b.offline, func(o offlineNode) bool { return o.name == host })
}

func (b *book) selectedTasks() []*node {
	return lists.Filter(b.nodes, func(n *node) bool { return n.left == "" })
}

// offlineFinders are the tasks that examine every node of the cluster.
func (b *book) offlineFinders() []*node {
	return lists.Filter(b.selectedTasks(), func(n *node) bool {
		_, finds := n.task.Module.NewArgs().(offline.Finder)
		return finds && b.rb.Cluster != nil
	})
}

// leaveOutOffline takes the nodes that are off out of the run. It reads nothing if all nodes answer.
func (e *Engine) leaveOutOffline(ctx context.Context, b *book) {
	tasks := b.selectedTasks()
	// A task that powers nodes on (Wakes) needs the offline ones. A recovery excludes nodes itself: see recovery.go.
	needsAll := func(n *node) bool { return n.spec.Wakes || traits.Of(n.task.Module).NeedsEveryNode }
	if len(tasks) == 0 || len(b.recoveryReporters()) > 0 || slices.ContainsFunc(tasks, needsAll) {
		return
	}
	if finders := b.offlineFinders(); len(finders) > 0 && !e.cfg.Compare {
		e.leaveOutByFinders(ctx, b, finders)
		return
	}
	var found []offlineNode
	for _, cluster := range b.rb.Site.Clusters {
		found = append(found, e.findAcceptedOffline(ctx, b, cluster)...)
	}
	if len(found) > 0 {
		b.excludeOfflineNodes(found)
	}
}

// findAcceptedOffline returns the nodes of a cluster that are off and accepted, and that the runbook can do without.
func (e *Engine) findAcceptedOffline(ctx context.Context, b *book, cluster *inventory.Cluster) (found []offlineNode) {
	if e.cfg.FindOffline == nil {
		return nil
	}
	policy := checks.PolicyOf(e.cfg.Accepted, cluster.Name).Observed(e.accepted.noteMatch)
	readsCluster := b.rb.Cluster != nil && b.rb.Cluster.Name == cluster.Name && slices.ContainsFunc(b.selectedTasks(), (*node).whole)
	accepted := lists.Filter(cluster.Nodes, func(name string) bool {
		concerned := readsCluster || slices.Contains(b.hosts, name)
		return concerned && policy.WouldAllow(offlineNode{name: name}.problem())
	})
	silent := e.unresponsiveNodes(ctx, b, accepted)
	if len(silent) == 0 {
		return nil
	}
	t := &target{e: e, b: b, n: b.selectedTasks()[0], hosts: b.inventory(cluster.Nodes)}
	for _, name := range e.cfg.FindOffline(ctx, cluster.Nodes, silent, t.Conn) {
		needed := e.hasTakenDown(name) || e.hasWorkedOn(name) || b.hasWorkOnlyFor(silent, name)
		if needed && !e.cfg.Compare { // A check for drift does no work, so it can skip any node.
			continue
		}
		o := offlineNode{name: name}
		o.excuse, _ = policy.Excuses(o.problem())
		o.recordAcceptance(t)
		found = append(found, o)
	}
	return found
}

func (o offlineNode) recordAcceptance(t *target) {
	r := o.refusal()
	t.Record(o.name, accept.Excused(module.Reading{Gate: r.Gate, Saw: r.Saw, Want: r.Want}, o.problem(), o.excuse))
}

// hasWorkOnlyFor reports whether skipping the unresponsive nodes would leave the run, or a command, check or procedure
// on the named node, without any host. Later tasks may rely on such work, for example on a backup. A task that
// declares a state can wait until the node is online.
func (b *book) hasWorkOnlyFor(silent []string, name string) bool {
	answers := func(host string) bool { return !slices.Contains(silent, host) }
	onlyFor := func(hosts []string) bool { return slices.Contains(hosts, name) && !slices.ContainsFunc(hosts, answers) }
	return onlyFor(b.hosts) || slices.ContainsFunc(b.selectedTasks(), func(n *node) bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.doesMoreThanDeclare() && onlyFor(n.hosts)
	})
}

// doesMoreThanDeclare reports whether a task does more than declare a state.
func (n *node) doesMoreThanDeclare() bool {
	return n.spec.Purpose != module.State || n.spec.MayBeAway || traits.Of(n.task.Module).Effects&traits.Opaque != 0
}

// hasWorkedOn reports whether a resumed run has begun work on a node. The node may be down because of that work, so
// the resume must not succeed without it.
func (e *Engine) hasWorkedOn(name string) bool {
	return e.cfg.Past != nil && slices.ContainsFunc(e.cfg.Past.Progress, func(p progress.Entry) bool { return p.Host == name })
}

// leaveOutByFinders excludes the offline nodes of a runbook whose tasks examine the whole cluster (see
// offlineFinders). It refuses an offline node that the user has not accepted, either by name or with the older
// argument tolerate.
func (e *Engine) leaveOutByFinders(ctx context.Context, b *book, finders []*node) {
	silent := e.unresponsiveNodes(ctx, b, b.rb.Cluster.Nodes)
	if len(silent) == 0 {
		return
	}
	t := &target{e: e, b: b, n: finders[0], hosts: b.inventory(b.rb.Cluster.Nodes)}
	policy := t.AcceptPolicy().With(checks.Overrides{Tolerate: e.toleratedNodes(b, finders)})
	rolls := slices.ContainsFunc(finders, func(n *node) bool { return n.block != nil })
	finder, _ := t.n.task.Module.NewArgs().(offline.Finder)
	var found []offlineNode
	for _, name := range finder.FindOffline(ctx, t, silent) {
		o := offlineNode{name: name}
		excuse, excused := policy.Excuses(o.problem())
		switch {
		case e.hasTakenDown(name), b.hasBlockOnlyFor(silent, name): // The node stays in the run, as an unreachable host.
		case excused:
			o.excuse = excuse
			o.recordAcceptance(t)
			found = append(found, o)
		case rolls && b.requiresNode(name): // Nobody has accepted the problem, so addOffline will refuse the plan.
			found = append(found, offlineNode{name: name, excuse: checks.Excuse{Text: assumedExcuse}, refused: true})
		}
	}
	b.excludeOfflineNodes(found)
}

// requiresNode reports whether the plan fails without a node. The preflight check of a built-in runbook reads every node,
// whatever --limit says.
func (b *book) requiresNode(name string) bool {
	if slices.Contains(b.hosts, name) {
		return !b.canContinueWithout(&transport.UnreachableError{Host: name})
	}
	return slices.ContainsFunc(b.nodes, func(n *node) bool {
		return n.left == "" && n.task.Procedure != "" && n.spec.Name == "preflight"
	})
}

func (b *book) excludeOfflineNodes(nodes []offlineNode) {
	b.offline = nodes
	for _, n := range b.nodes {
		n.mu.Lock()
		n.hosts = slices.DeleteFunc(slices.Clone(n.hosts), b.isOffline)
		n.mu.Unlock()
	}
}

// unresponsiveNodes are those of the named nodes that show no sign of life. A node that rejects the login is running.
func (e *Engine) unresponsiveNodes(ctx context.Context, b *book, names []string) (silent []string) {
	failures := wait.All(names, e.cfg.Dials, func(name string) error {
		_, err := e.links.get(ctx, b.rb.Site, name)
		return err
	})
	for i, err := range failures {
		away, ok := errors.AsType[*transport.UnreachableError](err)
		if ok && away.Phase != "host key" && away.Phase != "authenticate" {
			silent = append(silent, names[i])
		}
	}
	return silent
}

// toleratedNodes collects the old argument tolerate from the tasks of rolling blocks.
func (e *Engine) toleratedNodes(b *book, tasks []*node) (names []string) {
	for _, n := range tasks {
		hosts, _, _ := e.hostsOf(b, n, Scope{})
		if n.block == nil || len(hosts) == 0 {
			continue
		}
		args, _ := n.argumentsOf(e.scope(b, n, b.host(hosts[0]), nil, nil))
		if tolerating, ok := args.(offline.Tolerating); ok {
			names = append(names, tolerating.ToleratedNodes()...)
		}
	}
	return names
}

// hasTakenDown reports whether this run was working on a node when it was interrupted. The resume must finish that work.
func (e *Engine) hasTakenDown(name string) bool {
	_, open := e.earlierTerms().Find(func(h event.HostTerms) bool { return h.Host == name && h.Open })
	return open && e.cfg.Past != nil
}

// hasBlockOnlyFor reports whether a rolling block has the named node, and only silent ones. Skipping them would turn
// "pxrun maintenance NODE" into a success that has done nothing.
func (b *book) hasBlockOnlyFor(silent []string, name string) bool {
	answers := func(host string) bool { return !slices.Contains(silent, host) }
	return slices.ContainsFunc(b.offlineFinders(), func(n *node) bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.block != nil && slices.Contains(n.hosts, name) && !slices.ContainsFunc(n.hosts, answers)
	})
}

// addOffline lists the skipped nodes in the plan, and refuses those that are not accepted.
func (p *planner) addOffline() {
	for _, o := range p.b.offline {
		if o.refused {
			p.refuseOffline(o)
			continue
		}
		p.plan.Offline = append(p.plan.Offline, offline.Skipped{Node: o.name, Problem: o.problem().Name(), Override: o.excuse.Text})
	}
}

// refuseOffline gives the refusal to the first task whose failure blocks the plan.
func (p *planner) refuseOffline(o offlineNode) {
	if len(p.plan.Tasks) == 0 { // planning was interrupted
		return
	}
	first := slices.IndexFunc(p.plan.Tasks, func(t TaskPlan) bool { return !t.Continue && t.Skipped == "" })
	task := &p.plan.Tasks[max(first, 0)]
	task.Continue = false
	hp := HostPlan{Host: o.name}
	setFailure(&hp, p.b.byPath(task.Step).rewriteAdvice(module.Refusals{o.refusal()}))
	// A runbook without a drain has no gate that refuses, and exits as for any unreachable host.
	hp.Unreachable = !slices.ContainsFunc(p.b.nodes, (*node).drains)
	task.Hosts = append(task.Hosts, hp)
}

// redialOffline connects to a skipped node as soon as it is switched on, so that the gates can read it. Until then,
// tasks get the last error at once instead of waiting for a connection timeout on every read.
func (e *Engine) redialOffline(ctx context.Context, b *book, name string) {
	k, err := e.links.of(b.rb.Site, name)
	if err != nil {
		return
	}
	k.offline.Store(true)
	defer k.offline.Store(false)
	for e.cfg.Clock.Sleep(ctx, redialPause) == nil {
		if k.connect(ctx, true) == nil {
			return
		}
	}
}

// offlineError is the last error of a link that redialOffline looks after; nil for any other.
func (k *link) offlineError() error {
	if !k.offline.Load() {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.err
}
