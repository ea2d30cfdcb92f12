package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/prose"
)

// record takes in what modules measured and did.
func (m *pageMaker) record(e event.Event) {
	switch b := e.Body.(type) {
	case module.Votes:
		if n := len(m.p.Votes); n > 0 && m.p.Votes[n-1].Votes == b {
			m.p.Votes[n-1].Until = e.Time
			return
		}
		m.p.Votes = append(m.p.Votes, PageVotes{e.Time, e.Time, e.Host, b})
	case module.Reading:
		key := gateKey{e.Host, b}
		key.r.Took = 0
		gate := entryOf(m.gates, &m.p.Gates, key, PageReading{e.Time, e.Host, 0, key.r})
		gate.Times++
		gate.Took += b.Took
	case module.Version:
		entryOf(m.pkgs, &m.changes, [2]string{e.Host, b.Package}, pageChange{e.Host, b}).After = b.After
	case module.Phase:
		m.p.Phases = append(m.p.Phases, PagePhase{Host: e.Host, Name: b.Name, Took: b.Took})
	case module.KeptFile:
		kept := entryOf(m.kept, &m.p.Kept, [2]string{b.Path, b.New}, PageKept{Path: b.Path, New: b.New})
		kept.Hosts = lists.AppendNew(kept.Hosts, e.Host)
	}
}

// foldVersions puts together what changed alike: the kernel first, then by name.
func (m *pageMaker) foldVersions() {
	index := map[module.Version]int{}
	for _, c := range m.changes {
		if c.Before == c.After {
			continue // there and back
		}
		v := entryOf(index, &m.p.Versions, c.Version, PageVersion{Package: c.Package, Before: c.Before, After: c.After})
		v.Hosts = append(v.Hosts, c.host)
	}
	rank := func(name string) int {
		if name == "kernel" {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(m.p.Versions, func(a, b PageVersion) int {
		return cmp.Or(rank(a.Package)-rank(b.Package), cmp.Compare(a.Package, b.Package))
	})
}

// page ends the folding.
func (m *pageMaker) page() *Page {
	p := m.p
	if n := len(p.Attempts); n > 0 && p.Attempts[n-1].Status == "" {
		m.settle(m.last, !p.Running)
	}
	p.overall = m.overall.Run()
	m.foldVersions()
	p.Moves = lists.Map(p.overall.Moves, func(m summary.Move) PageMove { return PageMove(m) })
	p.Guests = lists.Map(p.overall.Guests, func(g event.Interruption) PageGuest { return PageGuest(g) })
	p.Down = lists.Map(slices.Concat(p.overall.Down, p.overall.Mentioned), func(o summary.Outage) module.GuestDown { return o.GuestDown })
	p.Patched = lists.Map(p.overall.Patched, func(m summary.Machine) module.PatchedGuest { return module.PatchedGuest(m) })
	m.foldTimes()
	m.left()
	m.notDone()
	m.foldUpgrade()
	m.planned()
	for i, t := range p.Tasks {
		p.Tasks[i].Module = m.modules[t.Step]
	}
	slices.SortStableFunc(p.Tasks, func(a, b PageTask) int { return m.index[a.Step] - m.index[b.Step] })
	m.inTurn()
	slices.SortStableFunc(p.Spans, func(a, b PageSpan) int {
		return cmp.Or(a.From.Compare(b.From), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Label, b.Label))
	})
	p.Attempts, p.Hosts, p.Tasks, p.Cells, p.Spans = some(p.Attempts), some(p.Hosts), some(p.Tasks), some(p.Cells), some(p.Spans)
	p.Verdict = pageClean(p.verdict())
	return p
}

func some[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

// inTurn puts the hosts into the order of their turns; those without one follow.
func (m *pageMaker) inTurn() {
	at := map[string]int{}
	for i, t := range m.p.Turns {
		if _, known := at[t.Host]; !known && t.Actual > 0 {
			at[t.Host] = i - len(m.p.Turns)
		}
	}
	slices.SortStableFunc(m.p.Hosts, func(a, b string) int { return at[a] - at[b] })
}

// left tells the temporary changes that are still in place, and changes whose outcome nobody knows.
func (m *pageMaker) left() {
	h := m.story.History()
	for _, u := range h.Pending {
		l := PageLeft{ID: u.ID, Host: u.Undo.Host, Step: u.Step, Since: u.Since, Summary: u.Undo.Summary, About: u.Subject(), State: u.Undo.Describe(), Command: "pxrun release " + cmp.Or(m.p.Run, u.Run) + m.p.flags}
		l.Released = slices.Contains(m.of.Released, event.Undone{Run: cmp.Or(u.Run, m.p.Run), Host: l.Host, ID: u.ID})
		m.p.Left = append(m.p.Left, l)
	}
	for _, u := range h.Summary.Left { // earlier runs may have begun the same drain
		l, drained := lists.Find(m.p.Left, func(l PageLeft) bool { return l.ID == nodestate.DrainID(u.About) })
		listed := slices.ContainsFunc(m.p.Left, func(l PageLeft) bool { return l.About == u.About && l.Summary == u.Summary })
		if h.Ended && drained && !listed {
			l.ID, l.Host, l.Summary, l.State = "", u.Host, u.Summary, u.Describe()
			m.p.Left = append(m.p.Left, l)
		}
	}
	if m.p.Status != "" || m.p.Running {
		return
	}
	for _, u := range h.Unknown {
		m.p.Unknown = append(m.p.Unknown, PageMessage{At: u.Since, Step: u.Step, Hosts: []string{u.Change.Host}, Text: u.Change.Text(), Times: 1})
	}
}

// notDone tells what was planned and not done, from the summary at the run's end.
func (m *pageMaker) notDone() {
	for i, step := range m.summary.Steps {
		m.task(step.Step, step.Module)
		m.index[step.Step] = cmp.Or(m.index[step.Step], i+1)
		if len(step.Hosts) == 0 && step.Status == event.NotRun {
			m.p.NotDone = append(m.p.NotDone, PageNotDone{Step: step.Step, Reason: step.Reason})
		}
		index := map[string]int{}
		for _, h := range step.Hosts {
			m.host(h.Host) // no event tells of a task that was left out or not reached
			entryOf(m.cells, &m.p.Cells, [2]string{step.Step, h.Host}, PageCell{Step: step.Step, Host: h.Host, Status: h.Status})
			for _, what := range notDoneTexts(h) {
				n := entryOf(index, &m.p.NotDone, what, PageNotDone{Step: step.Step, What: what, Reason: step.Reason})
				n.Hosts = append(n.Hosts, h.Host)
			}
		}
	}
}

// planned tells each turn its place in the plan, and adds hosts that were planned and never begun.
func (m *pageMaker) planned() {
	for _, c := range m.p.Courses {
		for i, host := range c.Order {
			found := false
			for j := range m.p.Turns {
				t := &m.p.Turns[j]
				if t.Block == c.Block && t.Host == host {
					found = true
					t.Planned = cmp.Or(t.Planned, i+1)
				}
			}
			if !found {
				m.p.Turns = append(m.p.Turns, PageTurn{Block: c.Block, Host: host, Planned: i + 1, Status: event.NotRun})
			}
		}
	}
}

// verdict says in one sentence how the run ended.
func (p *Page) verdict() string {
	if p.isBadNight() {
		return p.upgradeVerdict()
	}
	done := "nothing was changed"
	if p.Changes > 0 {
		done = Count(p.Changes, "change") + " on " + Count(len(p.changed), "host")
	} else if p.touched || len(p.Unknown) > 0 {
		done = "no change was completed"
	}
	var text string
	switch {
	case p.Running:
		text = "The run is in progress: " + done + " so far"
	case len(p.Attempts) == 0:
		return "No events were recorded for this run."
	case p.Status == "":
		text = "The run was interrupted: " + done + ", and the rest was not done"
	case summary.Succeeded(p.Status):
		text = "The run succeeded: " + done
		if p.Changes > 0 && len(p.overall.Down) == 0 {
			text += p.raw.proof(p.Changes)
		}
	case p.Status == event.Deferred:
		text = "The run reached its time limit and left the remaining work for the next run: " + done
	case p.onlyRefused():
		text = "The run was refused" + p.culprit() + ": " + done
	case p.Status == event.Cancelled:
		text = "The run was stopped" + p.culprit() + ": " + done
	default:
		text = "The run failed" + p.culprit() + ": " + done
	}
	return text + p.bottom() + "." + p.because()
}

// onlyRefused reports whether refusals alone ended the run. One that ends a run midway has the status failed.
func (p *Page) onlyRefused() bool {
	broke := slices.ContainsFunc(p.Cells, func(c PageCell) bool { return c.Status == event.Failed || c.Status == event.Unreachable })
	return p.Status == event.Refused || p.Status == event.Failed && len(p.refused) > 0 && !broke
}

// because is why a run ended early that no task and no error tells of: the hours were over, nobody approved, the lease was lost.
func (p *Page) because() string {
	if len(p.Errors) > 0 || p.well() || p.culprit() != "" {
		return ""
	}
	for _, n := range p.NotDone {
		if n.Reason != "" {
			return " Reason: " + prose.WithoutSubject(n.Reason, "refused:")
		}
	}
	return ""
}

// culprit is the task and the hosts that ended the run.
func (p *Page) culprit() string {
	for _, c := range p.Cells {
		if isBad(c.Status) {
			var hosts []string
			for _, other := range p.Cells {
				if other.Step == c.Step && other.Status == c.Status {
					hosts = append(hosts, other.Host)
				}
			}
			return " in " + p.workOf(c) + " on " + hostList(hosts, 3)
		}
	}
	return ""
}

// bottom is what counts most beside the changes: the nodes, the guests, what is left.
func (p *Page) bottom() string {
	var parts []string
	if through, of, _ := p.through(); of > 0 {
		parts = append(parts, fmt.Sprintf("%d of %s done", through, Count(of, "node")))
	}
	if n := p.moved(); n > 0 {
		parts = append(parts, Count(n, "guest")+" migrated")
	}
	if n := len(p.overall.Down); n > 0 {
		parts = append(parts, Count(n, "guest")+" still down")
	}
	if n := len(lists.Filter(p.overall.Patched, summary.Machine.IsBehind)); n > 0 && !p.Running {
		parts = append(parts, Count(n, "machine")+" left unpatched")
	}
	if n := len(p.inPlace()); n > 0 {
		parts = append(parts, Count(n, "temporary change")+" left in place")
	}
	if len(p.Attempts) > 1 {
		parts = append(parts, Count(len(p.Attempts), "attempt"))
	}
	if len(parts) == 0 {
		return ""
	}
	return "; " + strings.Join(parts, ", ")
}

// through counts the nodes that are through their rolling blocks, those that should be, and those that were left alone.
func (p *Page) through() (done, of, idle int) {
	best := map[[2]string]event.Status{}
	for _, t := range p.Turns {
		key := [2]string{t.Block, t.Host}
		if before, known := best[key]; !known || !isDone(before) {
			best[key] = t.Status
		}
	}
	known := map[string]int{} // hosts that are not idle, by block
	for key, status := range best {
		switch status {
		case event.OK, event.Changed:
			done++
			known[key[0]]++
		case event.Skipped:
			idle++
		default:
			known[key[0]]++
		}
	}
	for _, t := range p.Turns {
		known[t.Block] = max(known[t.Block], min(t.Of, len(p.Hosts))) // some may not have been begun, and are not named then
	}
	for _, n := range known {
		of += n
	}
	return done, of, idle
}

// moved counts the guests that changed their node at least once.
func (p *Page) moved() int {
	guests := map[string]bool{}
	for _, m := range p.Moves {
		if m.Error == "" {
			guests[summary.GuestKey(m.Guest)] = true
		}
	}
	return len(guests)
}

// inPlace are the temporary changes that nobody has taken back.
func (p *Page) inPlace() []PageLeft {
	return slices.DeleteFunc(slices.Clone(p.Left), func(l PageLeft) bool { return l.Released })
}
