package engine

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/internal/flow"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume/identity"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/inventory"
)

// book is a runbook as the engine works with it: its tasks in order, each with what is known about it so far.
type book struct {
	// noProbes says that nothing is read ahead, since a probe may be a command of the site.
	noProbes bool
	// unfinished has the watch of each block whose plan has met an unfinished update: *blockWatch by *Rolling.
	unfinished sync.Map
	watched    sync.Map // the *blockWatch that the plan has asked, by *Rolling
	rolls      sync.Map // the latest module.Roll by *Rolling
	baselines  sync.Map // the latest baseline by its name

	rb     *Runbook
	nodes  []*node
	byTask map[*Task]*node
	byName map[string]*inventory.Host
	hosts  []string // every host that a task may run on, as far as that is known before the run
	limit  []string // Config.Limit, for suggested commands
	before int      // tasks that came before those of this book: see Series
	// scripted says that the tasks come from a script, which is resumed from its beginning.
	scripted bool
	// sections has the blocks with a rescue or always section.
	sections map[*Parallel]*flow.Block

	offline    []offlineNode
	proposed   proposedPackages
	followUps  *followUpState
	past       *pastWork // nil unless the run is resumed
	identities identity.Digester
	findings   *findings          // nil in a Series
	ledger     *module.SetbackLog // nil unless a task keeps going
	// scriptCall is the recorded call of a Lua script from which the tasks come, or nil.
	scriptCall *replay.Call
}

// node is one task of the runbook.
type node struct {
	// factHosts has, for each of the task's hosts, the hosts whose facts its expressions have asked for. mu guards it.
	factHosts map[string][]string

	task     *Task
	spec     module.Spec
	index    int
	block    *Rolling // the rolling block that it stands in
	left     string   // why tags or the selection leave it out
	leftCode string   // the code of left, if it has one
	// retriedCall is the unfinished call of a script that the task belongs to, or nil.
	retriedCall *replay.Call
	// narrowed says that the selection has only some of its items.
	narrowed bool
	// repaired says that a later task of its rolling block handles its failure.
	repaired bool
	nesting
	// gates are the nodes of Task.Gates. For these, guards is the task that has them.
	gates  []*node
	guards *node

	mu    sync.Mutex
	hosts []string // once known; nil before
	items []*Item  // once known; one nil for a task without for_each
	calls map[callKey]*call
	// fixedHosts says that hosts does not depend on results. itemsVary says that for_each does, so that items stays nil.
	fixedHosts, itemsVary bool
	// turn lets one host at a time perform a task whose hosts would get in each other's way. doneOnce is the outcome of a
	// run_once task in a rolling block, once it has run.
	turn     sync.Mutex
	doneOnce *outcome

	general struct {
		once sync.Once
		is   bool
	}
	users struct {
		once sync.Once
		all  []*node
	}
	// resultArguments caches book.argumentsUseResults.
	resultArguments struct {
		once sync.Once
		used bool
	}
	encoded *encoded // the outputs that were last made a value
	told    []string // warnings given, each with its host
	// keepRestrictions completes the commands in the task's refusals. It is nil for a task outside a runbook's steps.
	keepRestrictions func(advice string) string
}

// warned reports whether the task has given a warning before, and notes it.
func (n *node) warned(text string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	before := slices.Contains(n.told, text)
	if !before {
		n.told = append(n.told, text)
	}
	return before
}

// yields reports whether the task is no reason to begin a host of its rolling block: it serves those that are, or stands aside.
func (n *node) yields() bool { return n.spec.Serves || n.task.Aside }

func (e *Engine) readBook(rb *Runbook) (*book, diag.List) {
	b := &book{rb: rb, limit: e.cfg.Limit, byTask: map[*Task]*node{}, byName: make(map[string]*inventory.Host, len(rb.Site.Hosts)), hosts: []string{}}
	for i := range rb.Site.Hosts {
		b.byName[rb.Site.Hosts[i].Name] = &rb.Site.Hosts[i]
	}
	b.flatten(rb.Steps, nil)
	b.linkFollowUps()
	b.initSetbacks()
	seen := map[string]bool{}
	var problems diag.List
	for _, n := range b.nodes {
		if n.left = leftOutByTags(n.task.Tags, e.cfg.Tags, e.cfg.SkipTags); n.left == "" && e.cfg.Compare {
			n.left = n.reasonNotCompared()
		}
		b.applySelection(n)
		n.keepRestrictions = (&target{e: e, b: b, n: n}).KeepRestrictions
		if seen[n.task.Path] {
			problems = append(problems, diag.Error("Duplicate task", fmt.Sprintf("The runbook has more than one task %q.", n.task.Path), n.task.Range)...)
		}
		seen[n.task.Path] = true
		for _, to := range n.task.DelegatesOf(slices.Sorted(maps.Keys(n.task.Delegates))...) {
			if b.host(to) != nil {
				continue
			}
			problems = append(problems, diag.Error("Unknown host", fmt.Sprintf("Task %q is delegated to %q, which is not a host of this site.", n.task.Path, to), n.task.Range)...)
		}
	}
	for _, name := range e.cfg.Limit {
		if b.host(name) == nil {
			problems = append(problems, diag.Error("Unknown host", fmt.Sprintf("The selection includes %q, which is not a host of this site.", name), diag.Range{})...)
		}
	}
	if problems.HasErrors() {
		return nil, problems
	}
	b.markRepairedTasks()
	b.markRescuingBlocks()
	b.identities.Store = e.cfg.Outputs
	b.past = e.readPastWork(b)
	used := map[string]bool{}
	for _, n := range b.nodes {
		if n.left != "" {
			continue
		}
		hosts, _, _ := e.hostsOf(b, n, Scope{})
		for _, h := range slices.Concat(hosts, n.task.DelegatesOf(hosts...)) {
			used[h] = true
		}
	}
	for _, h := range rb.Site.Hosts {
		if used[h.Name] {
			b.hosts = append(b.hosts, h.Name)
		}
	}
	return b, problems
}

// host gives a host by its name; nil if there is none.
func (b *book) host(name string) *inventory.Host { return b.byName[name] }

// leased are the hosts that the lease is taken on. A rolling block moves what runs on its hosts to others of the cluster, and its hosts
// restart: the lease is on all nodes then, so that one of them keeps it.
// A guest comes and goes, so the nodes of its cluster hold the lease for it.
func (b *book) leased() []string {
	hosts := slices.DeleteFunc(slices.Clone(b.hosts), func(name string) bool { return b.host(name).Guest != nil })
	more := b.nodesHostingGuests()
	if b.rb.Cluster != nil && slices.ContainsFunc(b.nodes, func(n *node) bool { return n.drains() && n.left == "" }) {
		more = append(more, b.rb.Cluster.Nodes...)
	}
	for _, name := range more {
		if !slices.Contains(hosts, name) && b.host(name) != nil {
			hosts = append(hosts, name)
		}
	}
	return hosts
}

// byPath gives a task by its path; nil if there is none.
func (b *book) byPath(path string) *node {
	return lists.First(b.nodes, func(n *node) bool { return n.task.Path == path })
}

func (b *book) flatten(steps []Step, block *Rolling) {
	for _, s := range steps {
		switch s := s.(type) {
		case *Task:
			n := &node{task: s, spec: s.Module.Spec(), index: len(b.nodes), block: block, calls: map[callKey]*call{}}
			for _, gate := range s.Gates {
				n.gates = append(n.gates, n.newGate(gate))
			}
			b.nodes = append(b.nodes, n)
			b.byTask[s] = n
		case *Parallel:
			b.flattenParallel(s, block)
		case *Rolling:
			b.flatten(slices.Concat(s.Steps, s.Between), s)
		}
	}
}

// whole reports whether the task runs once for all of its hosts. In a rolling block it is the block that says which
// hosts are at work, so there it runs for each.
func (n *node) whole() bool { return n.spec.Scope == module.PerCluster && n.block == nil }

// needsHost reports whether the task begins on a host only when that answers.
func (n *node) needsHost() bool { return !n.whole() && !n.spec.MayBeAway }

// once reports whether one host stands for all.
func (n *node) once() bool { return n.task.RunOnce && !n.whole() }

// includes reports whether a host is among those of the task, or may be.
func (n *node) includes(host string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.hosts == nil || slices.Contains(n.hosts, host)
}

// hostsOf gives the hosts of a task, and remembers them.
func (e *Engine) hostsOf(b *book, n *node, s Scope) ([]string, *Unknown, diag.List) {
	n.mu.Lock()
	known := n.hosts
	final := n.fixedHosts || n.block == nil // in a rolling block, each host adds to the results
	n.mu.Unlock()
	if known != nil && final {
		return known, nil, nil
	}
	hosts, unknown, problems := e.selectHosts(b, n, s)
	if hosts != nil {
		n.mu.Lock()
		n.hosts = hosts
		n.fixedHosts = len(s.Results) == 0
		n.mu.Unlock()
	}
	return hosts, unknown, problems
}

// selectHosts evaluates the hosts of a task: its own or the cluster's nodes, those of its rolling block, within the limit.
func (e *Engine) selectHosts(b *book, n *node, s Scope) ([]string, *Unknown, diag.List) {
	names, unknown, problems := e.wantedHosts(b, n, s)
	if unknown != nil || problems.HasErrors() {
		return nil, unknown, problems
	}
	hosts := []string{}
	for _, name := range names {
		if b.host(name) == nil {
			problems = append(problems, diag.Error("Unknown host",
				fmt.Sprintf("Task %q is set to run on %q, which is not a host of this site.", n.task.Path, name), n.task.Range)...)
			continue
		}
		if !slices.Contains(hosts, name) && e.selects(n, name) && !b.leavesOut(name) {
			hosts = append(hosts, name)
		}
	}
	if problems.HasErrors() {
		return nil, nil, problems
	}
	return hosts, nil, problems
}

// leavesOut reports whether the run goes on without a host that does not answer.
func (b *book) leavesOut(host string) bool { return b.ledger.SkipsNode(host) || b.isOffline(host) }

// limitAllows reports whether a host is within the limit of the run.
func (e *Engine) limitAllows(host string) bool {
	return len(e.cfg.Limit) == 0 || slices.Contains(e.cfg.Limit, host)
}

func (e *Engine) wantedHosts(b *book, n *node, s Scope) ([]string, *Unknown, diag.List) {
	var own []string
	if n.task.Hosts != nil {
		names, unknown, problems := n.task.Hosts(s)
		if unknown != nil || problems.HasErrors() {
			return nil, unknown, problems
		}
		own = names
	}
	if n.block != nil {
		over, unknown, problems := b.rollingHosts(n.block, s)
		if unknown != nil || problems.HasErrors() || own == nil {
			return over, unknown, problems
		}
		return slices.DeleteFunc(slices.Clone(over), func(h string) bool { return !slices.Contains(own, h) }), nil, nil
	}
	if n.task.Hosts == nil && b.rb.Cluster != nil {
		return b.rb.Cluster.Nodes, nil, nil
	}
	return own, nil, nil
}
