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
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// A run can continue without a Proxmox VE node that is switched off, if the user accepts that problem. Before planning,
// leaveOutOffline removes such nodes from the hosts of all tasks. Their connections are retried in the background, because
// somebody may switch them on. A node is silent if it does not respond, and offline only if the other nodes confirm that.
//
// A finder is a task that examines the whole cluster, as in an upgrade. With finders, the first rule that applies to an offline
// node decides:
//
//  1. This run has taken it down, or all hosts of its rolling block are silent. It stays in the run, as an unreachable host.
//  2. The user has accepted the problem. The node is skipped.
//  3. A finder is in a rolling block, and the plan needs the node. The plan is refused.
//  4. Otherwise it stays in the run.
//
// Without finders, a runbook that configures all nodes skips an accepted node, but one that makes a backup on that node alone
// must still fail.

// leaveOutOffline takes the nodes that are off out of the run. It reads nothing if all nodes answer.
func (e *Engine) leaveOutOffline(ctx context.Context, b *book) {
	tasks := b.selectedTasks()
	// A task that powers nodes on (Wakes) needs the offline ones. A recovery excludes nodes itself: see recovery.go.
	needsAll := func(n *node) bool { return n.spec.Wakes || traits.Of(n.task.Module).NeedsEveryNode }
	if len(tasks) == 0 || len(b.recoveryReporters()) > 0 || slices.ContainsFunc(tasks, needsAll) {
		return
	}
	checksForDrift := e.cfg.Compare
	if finders := b.offlineFinders(); len(finders) > 0 && !checksForDrift {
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

// unresponsiveNodes are those of the named nodes that show no sign of life. A node that rejects the login is running.
func (e *Engine) unresponsiveNodes(ctx context.Context, b *book, names []string) (silent []string) {
	failures := wait.All(names, e.cfg.Dials, func(name string) error {
		_, err := e.links.get(ctx, b.rb.Site, name)
		return err
	})
	for i, err := range failures {
		away, ok := errors.AsType[*transport.UnreachableError](err)
		if ok && !failedAtLogin(away) {
			silent = append(silent, names[i])
		}
	}
	return silent
}

func failedAtLogin(err *transport.UnreachableError) bool {
	return err.Phase == "host key" || err.Phase == "authenticate"
}

func (b *book) excludeOfflineNodes(nodes []offlineNode) {
	b.offline = nodes
	b.removeHostsFromTasks(b.isOffline)
}

func (b *book) removeHostsFromTasks(remove func(host string) bool) {
	for _, n := range b.nodes {
		n.mu.Lock()
		n.hosts = slices.DeleteFunc(slices.Clone(n.hosts), remove)
		n.mu.Unlock()
	}
}

func (b *book) isOffline(host string) bool {
	return slices.ContainsFunc(b.offline, func(o offlineNode) bool { return o.name == host })
}

// OfflineNodes implements module.Rules.
func (t *target) OfflineNodes() []string {
	return lists.Map(t.b.offline, func(o offlineNode) string { return o.name })
}

// selectedTasks returns the tasks that neither --tags nor --only excludes.
func (b *book) selectedTasks() []*node {
	return lists.Filter(b.nodes, (*node).isSelectedForRun)
}

// assumedExcuse replaces a missing --accept, so that planning continues and the refused plan also shows its other problems.
const assumedExcuse = "caused by an offline node"

// leaveOutByFinders applies these rules, and removes the skipped and the refused nodes from the hosts of all tasks.
func (e *Engine) leaveOutByFinders(ctx context.Context, b *book, finders []*node) {
	silent := e.unresponsiveNodes(ctx, b, b.rb.Cluster.Nodes)
	if len(silent) == 0 {
		return
	}
	t := &target{e: e, b: b, n: finders[0], hosts: b.inventory(b.rb.Cluster.Nodes)}
	policy := t.AcceptPolicy()
	hasRollingFinder := slices.ContainsFunc(finders, (*node).isInRollingBlock)
	finder, _ := t.n.task.Module.NewArgs().(offline.Finder)
	var excluded []offlineNode
	for _, name := range finder.FindOffline(ctx, t, silent) {
		o := offlineNode{name: name}
		excuse, excused := policy.Excuses(o.problem())
		switch {
		case e.hasTakenDown(name), b.hasBlockOnlyFor(silent, name):
			// Rule 1: the node stays in the run.
		case excused:
			// Rule 2: the node is skipped.
			o.excuse = excuse
			o.recordAcceptance(t)
			excluded = append(excluded, o)
		case hasRollingFinder && b.requiresNode(name):
			// Rule 3: the node is marked, so that addOffline will refuse the plan.
			excluded = append(excluded, offlineNode{name: name, excuse: checks.Excuse{Text: assumedExcuse}, refused: true})
		}
	}
	b.excludeOfflineNodes(excluded)
}

// offlineFinders are the tasks that examine every node of the cluster.
func (b *book) offlineFinders() []*node {
	return lists.Filter(b.selectedTasks(), func(n *node) bool {
		_, finds := n.task.Module.NewArgs().(offline.Finder)
		return finds && b.rb.Cluster != nil
	})
}

// hasTakenDown reports whether this run was working on a node when it was interrupted. The resume must finish that work.
func (e *Engine) hasTakenDown(name string) bool {
	_, open := e.earlierTerms().Find(func(h event.HostTerms) bool { return h.Host == name && h.Open })
	return open && e.cfg.Past != nil
}

// hasBlockOnlyFor reports whether the named node is in a rolling block whose hosts are all silent. Skipping them would turn
// "pxrun maintenance NODE" into a success that has done nothing.
func (b *book) hasBlockOnlyFor(silent []string, name string) bool {
	return slices.ContainsFunc(b.offlineFinders(), func(n *node) bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.isInRollingBlock() && hasNodeAndOnlySilentOnes(n.hosts, name, silent)
	})
}

// requiresNode reports whether the plan fails without a node. The preflight check of a built-in runbook reads every node,
// whatever --limit says.
func (b *book) requiresNode(name string) bool {
	if slices.Contains(b.hosts, name) {
		return !b.canContinueWithout(&transport.UnreachableError{Host: name})
	}
	return slices.ContainsFunc(b.selectedTasks(), func(n *node) bool {
		isBuiltIn := n.task.Procedure != ""
		return isBuiltIn && n.spec.Name == "preflight"
	})
}

// findAcceptedOffline returns the nodes of a cluster that the run skips, and records the acceptance for each.
func (e *Engine) findAcceptedOffline(ctx context.Context, b *book, cluster *inventory.Cluster) (skipped []offlineNode) {
	if e.cfg.FindOffline == nil {
		return nil
	}
	acceptances := checks.PolicyOf(e.cfg.Accepted, cluster.Name)
	silent := e.unresponsiveNodes(ctx, b, b.nodesAllowedOffline(cluster, acceptances))
	if len(silent) == 0 {
		return nil
	}
	// The target only provides connections and emits events, so any task will do.
	t := &target{e: e, b: b, n: b.selectedTasks()[0], hosts: b.inventory(cluster.Nodes)}
	for _, name := range e.cfg.FindOffline(ctx, cluster.Nodes, silent, t.Conn) {
		isNeeded := e.hasBegunWorkOn(name) || b.wouldLoseWorkWithout(name, silent)
		if isNeeded && !e.cfg.Compare { // A check for drift does no work, so it can skip any node.
			continue
		}
		offline := offlineNode{name: name}
		// Look up the acceptance that covers the node, and count it as used.
		offline.excuse, _ = acceptances.Observed(e.accepted.noteMatch).Excuses(offline.problem())
		offline.recordAcceptance(t)
		skipped = append(skipped, offline)
	}
	return skipped
}

// nodesAllowedOffline lists the nodes that the runbook uses, and whose absence the user has accepted.
func (b *book) nodesAllowedOffline(cluster *inventory.Cluster, acceptances checks.Policy) []string {
	isOwnCluster := b.rb.Cluster != nil && b.rb.Cluster.Name == cluster.Name
	usesAllNodes := isOwnCluster && slices.ContainsFunc(b.selectedTasks(), (*node).isClusterWide)
	return lists.Filter(cluster.Nodes, func(name string) bool {
		isUsed := usesAllNodes || slices.Contains(b.hosts, name)
		return isUsed && acceptances.WouldAllow(offlineNode{name: name}.problem())
	})
}

// hasBegunWorkOn reports whether a resumed run has worked on a node before. The node may be down because of that work, so
// the resume must not succeed without it.
func (e *Engine) hasBegunWorkOn(name string) bool {
	if e.hasTakenDown(name) {
		return true
	}
	return e.cfg.Past != nil && slices.ContainsFunc(e.cfg.Past.Progress, func(p progress.Entry) bool { return p.Host == name })
}

// wouldLoseWorkWithout reports whether skipping the named node would leave no responding host for the whole run, or for a task
// that cannot be postponed.
func (b *book) wouldLoseWorkWithout(name string, silent []string) bool {
	if hasNodeAndOnlySilentOnes(b.hosts, name, silent) {
		return true
	}
	return slices.ContainsFunc(b.selectedTasks(), func(task *node) bool {
		task.mu.Lock()
		defer task.mu.Unlock()
		return task.cannotBePostponed() && hasNodeAndOnlySilentOnes(task.hosts, name, silent)
	})
}

// hasNodeAndOnlySilentOnes reports whether hosts includes the named node, and no host that responds.
func hasNodeAndOnlySilentOnes(hosts []string, name string, silent []string) bool {
	return slices.Contains(hosts, name) && lists.ContainsAll(silent, hosts)
}

// cannotBePostponed is true for commands, checks and procedures, on which later tasks may rely, as on a backup. A task that
// only declares a state can wait until the node is online.
func (n *node) cannotBePostponed() bool {
	worksOnSilentHosts := n.spec.MayBeAway // Such a task, like one that powers a node on, is meant for this very case.
	runsArbitraryCode := traits.Of(n.task.Module).Effects&traits.Opaque != 0
	return n.spec.Purpose != module.State || worksOnSilentHosts || runsArbitraryCode
}

// offlineNode is a node that is switched off. The run leaves it out, as --limit would.
type offlineNode struct {
	name   string
	excuse checks.Excuse // how the user has accepted the problem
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

func (o offlineNode) recordAcceptance(t *target) {
	r := o.refusal()
	t.Record(o.name, accept.Excused(module.Reading{Gate: r.Gate, Saw: r.Saw, Want: r.Want}, o.problem(), o.excuse))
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
	// The status is "refused" if the runbook drains nodes, and otherwise "unreachable".
	hp.Unreachable = !slices.ContainsFunc(p.b.nodes, (*node).drains)
	task.Hosts = append(task.Hosts, hp)
}

const redialPause = 2 * time.Second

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
		// Without true, connect would return the error of the last attempt instead of dialing again.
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
