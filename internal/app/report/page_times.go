package report

import (
	"cmp"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/reasons"
)

// The parts of a node's time, as keys of PageTime.Parts.
const (
	partMigrations   = "migrations"
	partInstallation = "installation"
	partReboot       = "reboot"
	partHAAndCeph    = "ha_and_ceph"
	partSoak         = "soak"
	partChecks       = "checks"
	partOther        = "other"
)

// timeParts is the order of the columns. Of activities that overlap, the one whose part comes first gets the time.
var timeParts = []string{partMigrations, partInstallation, partReboot, partHAAndCeph, partSoak, partChecks, partOther}

// partOfTask maps the module of a task, or else its kind (see pageKind), to the part for the time in which none of its activities
// runs. The other kinds are checks, and so is what a drain or a release does between its changes.
var partOfTask = map[string]string{
	"migrate": partMigrations, "fetch": partInstallation, "upgrade": partInstallation, "reboot": partReboot, "work": partOther,
}

// partOfWait maps the code of a wait, or else its first closed gate, to a part. Gates are in the order of their checks, so the first
// is the cause of the others. A boot lasts until the node's services run.
var partOfWait = map[string]string{
	"ha": partHAAndCeph, "lrm": partHAAndCeph, "ceph": partHAAndCeph, "ceph_stop": partHAAndCeph, "osds": partHAAndCeph, "pgs": partHAAndCeph,
	"services": partReboot, reasons.Soak: partSoak,
}

// These match IDs of the changes of a drain and a release. Journals and saved plans store the IDs, so they do not change.
var (
	guestChangeID    = lazy.Compile(`/(drain|home)/`)
	haOrCephChangeID = lazy.Compile(`/(maintenance|maintenance/follow|leave-maintenance|noout|unset-noout)$`)
)

// trackActivities collects the spans that say more about a host's time than their task does. The Kind of each is a part.
func (m *pageMaker) trackActivities(e event.Event) {
	for _, activity := range m.running { // a killed run records no end
		activity.To = e.Time
	}
	firstChange, isChanging := m.open[[2]string{e.Step, e.Host}]
	switch b := e.Body.(type) {
	case event.ChangeStarted:
		if name := m.modules[e.Step]; name == "drain" || name == "release" {
			m.setActivity(e, b.Change.ID, partOfChange(b.Change))
		}
	case event.ChangeDone:
		m.setActivity(e, b.ID, "")
	case event.Waiting:
		m.setActivity(e, b.For, partOfWait[cmp.Or(b.Code, cmp.Or(b.Gates...))])
	case event.Waited:
		m.setActivity(e, b.For, "")
		if b.Looks == 0 && isChanging { // the canary's test is the only wait of a task that does not poll
			m.addActivity(e.Host, partSoak, e.Time.Add(-b.Duration), e.Time)
		}
	case module.Moved:
		if b.Way == "ha" { // any other migration is a change of its own
			m.addActivity(e.Host, partMigrations, e.Time.Add(-min(b.Took, e.Time.Sub(firstChange))), e.Time)
		}
	case module.Phase:
		if b.Name == "reboot" && isChanging { // its change begins with the safety checks
			m.addActivity(e.Host, partChecks, firstChange, e.Time.Add(-b.Took))
		}
	}
}

// partOfChange classifies a change of a drain or a release.
func partOfChange(c module.Change) string {
	switch {
	case guestChangeID.MatchString(c.ID) && c.After != "stopped":
		return partMigrations
	case haOrCephChangeID.MatchString(c.ID):
		return partHAAndCeph
	}
	return partOther
}

func (m *pageMaker) addActivity(host, part string, from, to time.Time) *PageSpan {
	activity := &PageSpan{Kind: part, From: from, To: to}
	m.activities[host] = append(m.activities[host], activity)
	return activity
}

// setActivity counts a change or a wait towards a part from now on. With the part "", it no longer counts.
func (m *pageMaker) setActivity(e event.Event, name, part string) {
	key := [3]string{e.Step, e.Host, name}
	delete(m.running, key)
	if part != "" {
		m.running[key] = m.addActivity(e.Host, part, e.Time, e.Time)
	}
}

// foldTimes divides the time of each host in rolling blocks, over all attempts.
func (m *pageMaker) foldTimes() {
	for _, list := range m.activities {
		slices.SortFunc(list, func(a, b *PageSpan) int { return slices.Index(timeParts, a.Kind) - slices.Index(timeParts, b.Kind) })
	}
	for _, task := range m.p.Spans { // tasks come last, and so get only the remaining time
		m.addActivity(task.Host, cmp.Or(partOfTask[m.modules[task.Label]], partOfTask[task.Kind], partChecks), task.From, task.To)
	}
	index := map[string]int{}
	for _, turn := range m.p.Turns {
		for left := turn.Took; left > 0; {
			part, length := partAt(m.activities[turn.Host], turn.Ended.Add(-left), left)
			node := entryOf(index, &m.p.Times, turn.Host, PageTime{Host: turn.Host, Parts: map[string]time.Duration{}})
			node.Parts[part] += length
			node.Took += length
			left -= length
		}
	}
}

// partAt finds the first activity in the list that runs at a time. It returns its part, and for how long that holds, at most limit.
func partAt(activities []*PageSpan, at time.Time, limit time.Duration) (string, time.Duration) {
	for _, a := range activities {
		switch {
		case a.From.After(at):
			limit = min(limit, a.From.Sub(at))
		case a.To.After(at):
			return a.Kind, min(limit, a.To.Sub(at))
		}
	}
	return partOther, limit
}

// timesSection has short column names, so that the text fits a terminal of 80 columns.
func (p *Page) timesSection() pageSection {
	t := pageTable{Columns: pageColumns("node", "migrate>", "install>", "reboot>", "HA/Ceph>", "soak>", "checks>", "other>", "total>")}
	for _, node := range p.Times {
		row := []any{node.Host}
		for _, part := range timeParts {
			row = append(row, pageKnown(node.Parts[part]))
		}
		t.add(append(row, Duration(node.Took))...)
	}
	return pageSection{ID: "phases", Title: "Where the time went", Tables: []pageTable{t}}
}
