package incident

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
)

// Run is what the run that asks can explain. The zero value is a soak: all nodes were upgraded before the mark.
type Run struct {
	// Upgrading says that the nodes get their update after the mark.
	Upgrading bool
	// Out are the nodes that may be down.
	Out []string
	// Doubts are the states of the previous reading that may pass.
	Doubts []Incident
	// OfUpdate is set during a rollback. It reports whether the update explains an incident on a node that has it.
	OfUpdate func(Incident) bool
	// Abandoned says that the update was left unfinished too long ago to be the likely cause.
	Abandoned bool
	// EndedAgain has the times at which containers, such as "ct200", have ended soon after a second start on an upgraded node.
	EndedAgain map[string]time.Time
	// Policy has the accepted problems, which explain their effects.
	Policy checks.Policy
}

// search is a reading with what it is held against.
type search struct {
	Reading
	mark Baseline
	run  Run
}

// Find lists the incidents between a mark and a reading, oldest first. Repetitions are one incident, with the last time.
func Find(since Baseline, now Reading, run Run) []Incident {
	found, _ := Examine(since, now, run)
	return found
}

// Examine is like Find, and also returns the events that a rule has dismissed, for the caller to log.
func Examine(since Baseline, now Reading, run Run) ([]Incident, []Dismissed) {
	if since.IsZero() {
		return nil, nil
	}
	return search{Reading: now, mark: since, run: run}.withFaults().judge(rules)
}

func (s search) judge(table []rule) ([]Incident, []Dismissed) {
	var found []Incident
	dismissed := dismissals{index: map[string]int{}}
	for _, c := range s.candidates() {
		c.Causes = s.causesOf(c)
		if name := s.ruleFor(c, table); name != "" {
			dismissed.add(c, name)
		} else {
			found = append(found, c.Incident)
		}
	}
	for i, d := range dismissed.all {
		if d.Rule == RuleRollback { // it remains an incident of the update
			dismissed.all[i].Incident = s.complete(d.Incident)
		}
	}
	return lists.Map(merged(found), s.complete), dismissed.all
}

// candidates are all events since the mark, oldest first.
func (s search) candidates() (all []candidate) {
	for _, n := range s.nodes {
		all = append(all, s.onNode(n)...)
	}
	all = slices.Concat(all, s.pausedGuests(), s.findings())
	for _, doubt := range s.run.Doubts {
		lasts := slices.ContainsFunc(all, func(c candidate) bool { return c.series() == doubt.series() })
		n, _ := s.node(doubt.Node)
		unknown := n.silent != "" || len(n.unread) > 0 || s.LeavesOpen(doubt)
		if !lasts && !unknown {
			all = append(all, candidate{Incident: doubt, node: &n, passed: true})
		}
	}
	slices.SortStableFunc(all, func(a, b candidate) int { return a.At.Compare(b.At) })
	return all
}

func (s search) onNode(n node) []candidate {
	if n.silent != "" {
		return s.unread(n, "the node is not responding: "+n.silent)
	}
	if len(n.unread) > 0 { // half of the traces would make a crash of a shutdown
		return s.unread(n, "cannot read the node's logs or state: "+strings.Join(n.unread, "; "))
	}
	mark, marked := s.mark.Nodes[n.host]
	if !marked { // its mark is this reading
		return nil
	}
	logged := lists.Filter(slices.Concat(s.guestEnds(n), s.faults(n)), func(c candidate) bool { return c.At.After(mark.At) })
	return slices.Concat(s.boots(n), logged, s.failedStarts(n), s.failedBackups(n), s.failedReplication(n), s.silentAgents(n), s.lostDevices(n), n.failedFunctions())
}

func (s search) unread(n node, what string) []candidate {
	state := checks.Problem{Causes: s.Report.Offline(n.host), Parts: n.unknown}
	return []candidate{{node: &n, Incident: Incident{Kind: Unread, Node: n.host, At: s.now(), Seen: true, What: what, state: state}}}
}

// now is the latest time that a node tells, or has told.
func (s search) now() time.Time {
	times := []time.Time{{}}
	for _, n := range s.nodes {
		times = append(times, n.now, s.mark.Nodes[n.host].At)
	}
	return slices.MaxFunc(times, time.Time.Compare)
}

// node finds a node by its name in the inventory, or in the cluster.
func (s search) node(name string) (node, bool) {
	return lists.Find(s.nodes, func(n node) bool { return name != "" && (n.host == name || n.hostname == name) })
}

// afterMark is for the times of tasks, which are whole seconds.
func (s search) afterMark(n node, at time.Time) bool {
	return !at.Before(s.mark.Nodes[n.host].At.Truncate(time.Second))
}

// upgraded reports whether a node had its update at a time.
func (s search) upgraded(n node, at time.Time) bool {
	if !s.run.Upgrading {
		return true
	}
	since, updated := n.updatedAt(s.mark.Nodes[n.host].At)
	return updated && !at.Before(since)
}

// findings are lost redundancy and dead storages.
func (s search) findings() (all []candidate) {
	for _, f := range s.Report.Findings {
		i := Incident{Node: f.Node, At: s.now(), Seen: true, What: f.Saw, Look: f.Look}
		losses := f.Losses
		if len(losses) == 0 {
			losses = []pve.Loss{{Part: f.Subject}}
		}
		switch {
		case f.Degraded:
			i.Kind = Redundancy
			all = append(all, candidate{Incident: i.ofState(f.Problem(), f.Check+"-", losses...), shared: !checks.EntryFor(f.Check).OwnNode})
		case health.IsDeadStorage(f):
			i.Kind = Storage
			for _, l := range losses {
				i.Node = cmp.Or(l.Node, f.Node)
				all = append(all, candidate{Incident: i.ofState(pve.StorageProblem(i.Node, l.Part), "", l)})
			}
		}
	}
	return all
}

// ofState names an incident after a finding's problem. Each loss was an incident once, with the prefix in its name.
func (i Incident) ofState(p checks.Problem, prefix string, losses ...pve.Loss) Incident {
	i.Former = lists.Map(losses, func(l pve.Loss) string {
		return Incident{Kind: i.Kind, Node: cmp.Or(l.Node, i.Node), subject: prefix + l.Part}.series()
	})
	if !p.Acceptable() { // the record outlasts the state, and the gates refuse that while it lasts
		p.Level = 0
	}
	i.state = p
	i.Name = p.Name()
	i.subject = i.Name
	i.trouble = i.Name
	return i
}

// merged makes one incident of each series.
func merged(all []Incident) []Incident {
	var out []Incident
	index, count := map[string]int{}, map[string]int{}
	for _, i := range all {
		series := i.series()
		at, again := index[series]
		switch {
		case !again:
			index[series], count[series] = len(out), 1
			out = append(out, i)
		case i.At.Sub(out[at].At) > oneEvent:
			count[series]++
			i.What += fmt.Sprintf("; %d times so far", count[series])
			out[at] = i
		}
	}
	return out
}

// complete adds the name and the packages.
func (s search) complete(i Incident) Incident {
	i.Former = s.newLosses(i)
	if i.Name == "" {
		i.Name = i.series()
		if !i.Seen {
			i.Name += i.At.UTC().Format("@0102T150405")
		}
	}
	if name := i.Problem().Name(); name != i.Name {
		i.Former = []string{i.Name}
		i.Name = name
	}
	if n, found := s.node(i.Node); found {
		i.Packages = n.packagesBetween(s.updateBegan(n), i.At)
	}
	i.CanRollBack = i.Kind != Unread && slices.ContainsFunc(s.nodes, func(n node) bool {
		return n.canGoBack(s.updateBegan(n))
	})
	return i
}

func (s search) updateBegan(n node) time.Time {
	since := s.mark.Nodes[n.host].At
	if s.run.Upgrading {
		return since
	}
	return n.lastUpdateBefore(since)
}
