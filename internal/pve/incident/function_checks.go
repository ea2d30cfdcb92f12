package incident

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/base/wallclock"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/function"
	"github.com/pxrun/pxrun/internal/pve/health"
)

// Scope says which functions a reading tries.
type Scope int

const (
	// OnlyPending tries only the functions that have failed.
	OnlyPending Scope = iota
	// DuringUpdate tries all functions of a node for its baseline, and once after each installation or boot. It also
	// tries the API and statistics of the nodes that were updated last.
	DuringUpdate
	// EndOfUpdate is like DuringUpdate, with the API and statistics of all updated nodes.
	EndOfUpdate
	// DuringSoak tries the functions of all nodes' daemons.
	DuringSoak
)

// FunctionTests selects the functions to try. A Perl program is too expensive to run on every node at every reading.
type FunctionTests struct {
	Scope Scope
	// Pending are the incidents and doubts of earlier readings. Their functions are tried again.
	Pending []Incident
	// Busy are the nodes that are being upgraded. They are not tried.
	Busy []string
}

const (
	// watchedNodes bounds what an update costs each node, whatever the size of the cluster.
	watchedNodes = 2
	// baselineLasts is the age at which a node that still waits for its update gets a new baseline.
	baselineLasts = 12 * time.Hour
)

// tried is what a reading knows about the functions of a node.
type tried struct {
	results map[string]function.Result
	reports function.Reports
	// baseline says that the results replace those in the mark.
	baseline bool
	// failingSince has the functions of FunctionTests.Pending.
	failingSince map[string]time.Time
}

// ReadAndTest is Look, and also tries functions. A node that has changed since they last worked needs a second round trip.
func ReadAndTest(ctx context.Context, hosts []string, connect health.Connector, w pve.Wanted, since Baseline, t FunctionTests) Reading {
	r := lookWith(ctx, hosts, connect, w, since, func(host string) []string { return t.routine(since, host) })
	r.nodes = wait.All(r.nodes, max(1, len(r.nodes)), func(n node) node {
		if n.silent != "" || slices.Contains(t.Busy, n.host) {
			return n
		}
		mark := since.Nodes[n.host]
		n.tried.failingSince = t.failingOn(n.host)
		n.tried.baseline = mark.Tried.IsZero() && t.Scope != OnlyPending
		if t.Scope == DuringUpdate || t.Scope == EndOfUpdate {
			n.tryDue(ctx, connect, mark)
		}
		if t.Scope == DuringSoak {
			n.acceptRecentReports()
		}
		return n
	})
	return r
}

// routine are the functions that are tried within the round trip of the reading.
func (t FunctionTests) routine(m Baseline, host string) []string {
	names := slices.Collect(maps.Keys(t.failingOn(host)))
	switch rank := slices.Index(m.lastProved(), host); {
	case slices.Contains(t.Busy, host):
		return nil
	case t.Scope == OnlyPending:
	case t.Scope == DuringSoak:
		names = append(names, function.API, function.Web, function.Statistics)
	case m.Nodes[host].Tried.IsZero():
		names = append(names, function.All()...)
	case rank < 0:
	case rank < watchedNodes || t.Scope == EndOfUpdate:
		names = append(names, function.API, function.Statistics)
	}
	return lists.SortedSet(names)
}

func (t FunctionTests) failingOn(host string) map[string]time.Time {
	since := map[string]time.Time{}
	for _, i := range t.Pending {
		if i.Node == host && i.Function != "" {
			since[i.Function] = i.At
		}
	}
	return since
}

// lastProved are the nodes whose functions were tried after an update, the latest first.
func (m Baseline) lastProved() []string {
	provedAt := func(host string) int64 {
		var latest int64
		for _, at := range m.Nodes[host].Works {
			latest = max(latest, at)
		}
		return latest
	}
	hosts := lists.Filter(slices.Sorted(maps.Keys(m.Nodes)), func(host string) bool {
		return provedAt(host) > m.Nodes[host].Tried.Unix()
	})
	slices.SortStableFunc(hosts, func(a, b string) int { return cmp.Compare(provedAt(b), provedAt(a)) })
	return hosts
}

// changedAt is the time of the node's last installation or boot since a mark; zero if there was none.
func (n node) changedAt(mark NodeBaseline) time.Time {
	var at time.Time
	if all := n.installedSince(mark.At); len(all) > 0 {
		at = all[len(all)-1].at
	}
	if n.boot != mark.Boot {
		return wallclock.Later(at, wallclock.Later(n.booted, mark.At))
	}
	return at
}

// unproved are the functions of the baseline that have not worked since the node last changed.
func (n node) unproved(mark NodeBaseline) []string {
	changed := n.changedAt(mark).Unix()
	return lists.Filter(slices.Sorted(maps.Keys(mark.Works)), func(name string) bool { return mark.Works[name] <= changed })
}

// tryDue tries what only the reading shows to be due.
func (n *node) tryDue(ctx context.Context, connect health.Connector, mark NodeBaseline) {
	if n.tried.baseline || len(n.unread) > 0 {
		return
	}
	if n.changedAt(mark).IsZero() && n.now.Sub(mark.Tried) > baselineLasts {
		n.tried.baseline = true
		n.tryAfter(ctx, connect, mark, function.AwaitNewCode, function.All())
		return
	}
	due := lists.Filter(n.unproved(mark), func(name string) bool { return n.tried.failingSince[name].IsZero() })
	n.tryAfter(ctx, connect, mark, function.AwaitNewCode, due)
	late := lists.Filter(due, func(name string) bool { return function.ComesFromReports(name) && n.tried.results[name].Failure != "" })
	n.tryAfter(ctx, connect, mark, function.AwaitReport, late)
}

func (n *node) tryAfter(ctx context.Context, connect health.Connector, mark NodeBaseline, pause frame.Read, names []string) {
	if len(names) == 0 {
		return
	}
	var answers frame.Answers
	conn, err := connect(ctx, n.host)
	if err == nil {
		probe := frame.Command(2*time.Minute, append([]frame.Read{pause}, function.Reads(names...)...)...)
		answers, err = frame.Ask(ctx, conn, probe)
	}
	if err != nil {
		n.silent = "cannot test the node's API and tools: " + err.Error()
		n.tried = tried{}
		return
	}
	n.addResults(mark, names, answers)
}

// addResults takes the answers to the reads of the named functions.
func (n *node) addResults(mark NodeBaseline, names []string, answers frame.Answers) {
	if n.tried.results == nil {
		n.tried.results = map[string]function.Result{}
	}
	if slices.ContainsFunc(names, function.ComesFromReports) {
		n.tried.reports = function.ReportsOf(answers)
	}
	for _, name := range names {
		if function.ComesFromReports(name) {
			n.tried.results[name] = n.tried.reports.Result(n.hostname, name, n.reportsCountFrom(mark, name))
		} else {
			n.tried.results[name] = function.ResultOf(name, answers)
		}
	}
}

// acceptRecentReports also counts the reports from just before an installation. A soak does not wait for the next
// report: if none comes, a later reading finds that.
func (n *node) acceptRecentReports() {
	for name := range n.tried.results {
		if function.ComesFromReports(name) {
			n.tried.results[name] = n.tried.reports.Result(n.hostname, name, time.Time{})
		}
	}
}

// reportsCountFrom keeps a report from before an update from proving that a function works after it.
func (n node) reportsCountFrom(mark NodeBaseline, name string) time.Time {
	if !slices.Contains(n.unproved(mark), name) {
		return time.Time{}
	}
	return wallclock.Later(n.booted, n.tried.reports.NewCode)
}

// WithResults records the new baselines of a reading, and the functions that need not be tried again: all that were
// tried, except those of the pending incidents.
func (m Baseline) WithResults(r Reading, pending []Incident) Baseline {
	m.Nodes = maps.Clone(m.Nodes)
	for _, n := range r.nodes {
		own, marked := m.Nodes[n.host]
		if !marked || len(n.unread) > 0 { // its results were not judged
			continue
		}
		failing := FunctionTests{Pending: pending}.failingOn(n.host)
		own.Works = maps.Clone(own.Works)
		for _, name := range n.unproved(own) {
			if _, has := n.tried.results[name]; has && failing[name].IsZero() {
				own.Works[name] = max(n.now.Unix(), n.changedAt(own).Unix()+1)
			}
		}
		if n.tried.baseline {
			own.Tried = n.now.UTC()
			own.Works = n.working()
		}
		m.Nodes[n.host] = own
	}
	return m
}

// HasBaselines reports whether the reading has made a baseline of any node's functions.
func (r Reading) HasBaselines() bool {
	return slices.ContainsFunc(r.nodes, func(n node) bool { return n.tried.baseline })
}

func (n node) working() map[string]int64 {
	works := map[string]int64{}
	for name, result := range n.tried.results {
		if result.Failure == "" {
			works[name] = n.now.Unix()
		}
	}
	for name := range n.tried.reports.Last[n.hostname] {
		if n.tried.reports.Result(n.hostname, name, time.Time{}).Failure == "" {
			works[name] = n.now.Unix()
		}
	}
	maps.DeleteFunc(works, func(name string, _ int64) bool { // reports outlive a stopped pvestatd
		return function.ComesFromReports(name) && len(n.stoppedUnits(name)) > 0
	})
	return works
}
