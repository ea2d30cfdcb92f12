package report

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// pageMaker folds events into a page.
type pageMaker struct {
	p       *Page
	of      PageOf
	story   event.Folding
	overall summary.Builder
	cells   map[[2]string]int // step and host to the index of the cell
	modules map[string]string // of steps
	index   map[string]int    // of steps: their place in the runbook
	summary event.Summary
	open    map[[2]string]time.Time   // changes under way: since when, by step and host
	broken  map[[2]string]event.Event // changes that failed in tasks that have not ended
	gates   map[gateKey]int
	pkgs    map[[2]string]int // host and package to changes
	changes []pageChange
	kept    map[[2]string]int
	seen    map[string]int // messages
	last    time.Time

	activities map[string][]*PageSpan  // by host; see trackActivities
	running    map[[3]string]*PageSpan // the activities that have not ended, by step, host and name
}

type gateKey struct {
	host string
	r    module.Reading
}

// pageChange is a package on one host, from the first version to the last.
type pageChange struct {
	host string
	module.Version
}

func newPageMaker(of PageOf) *pageMaker {
	return &pageMaker{
		p: &Page{
			Type: "report", Run: of.Run, Command: of.Command, Runbook: of.Runbook, Cluster: of.Cluster, By: of.By, Version: of.Version, Lab: of.Lab,
			Running: of.Running, Damaged: of.Damaged, OutputRemoved: of.OutputRemoved, changed: map[string]bool{}, location: of.Location,
			flags: of.Flags, site: of.Site, limit: of.Limit, arguments: of.Arguments, resumeFlags: of.Place.Flags(true), listsPackages: of.ListsPackages,
		},
		activities: map[string][]*PageSpan{}, running: map[[3]string]*PageSpan{},
		of: of, cells: map[[2]string]int{}, modules: map[string]string{}, index: map[string]int{}, open: map[[2]string]time.Time{},
		gates: map[gateKey]int{}, broken: map[[2]string]event.Event{}, pkgs: map[[2]string]int{}, kept: map[[2]string]int{}, seen: map[string]int{},
	}
}

// entryOf finds the item of a key in a list, and appends first if there is none. The next append may move the item.
func entryOf[K comparable, T any](index map[K]int, list *[]T, key K, first T) *T {
	if _, known := index[key]; !known {
		index[key], *list = len(*list), append(*list, first)
	}
	return &(*list)[index[key]]
}

// attempt is the process that is at it now.
func (m *pageMaker) attempt() *PageAttempt {
	if len(m.p.Attempts) == 0 {
		m.p.Attempts = append(m.p.Attempts, PageAttempt{Command: m.of.Command, Began: m.last})
	}
	return &m.p.Attempts[len(m.p.Attempts)-1]
}

func (m *pageMaker) add(e event.Event) {
	m.story.Add(e)
	m.overall.Add(e)
	if b, ok := e.Body.(event.RunStarted); ok {
		m.begin(e, b)
	}
	m.last = e.Time
	if m.p.Began.IsZero() || e.Time.Before(m.p.Began) {
		m.p.Began = e.Time
	}
	if e.Time.After(m.p.Ended) {
		m.p.Ended = e.Time
	}
	now := m.attempt()
	now.Ended = e.Time
	m.trackActivities(e)
	switch b := e.Body.(type) {
	case event.Interrupted:
		now.Interrupts = max(now.Interrupts, b.Count)
	case event.RunDone:
		now.Status, m.p.Status, m.summary = b.Status, b.Status, b.Summary
		m.p.elapsed, m.p.refused = m.story.History().Elapsed, b.Summary.Refused
		m.p.Remedy = summary.BesideRollback(b.Summary.Remedy, b.Summary.Rollback)
		m.p.rollback = b.Summary.Rollback
		m.p.recovery = b.Summary.Recovery
		m.p.tasksDone = b.Summary.TasksDone
		m.settle(e.Time, false)
		for _, left := range b.Summary.LeftOut {
			e.Step = left.Step
			m.p.Warnings = m.message(m.p.Warnings, "w", e, "skipped: "+left.What)
		}
	case event.HostConnected:
		m.host(e.Host)
		m.failure(e, b.Error)
	case event.Warning:
		m.p.Warnings = m.message(m.p.Warnings, "w", e, b.Text)
	case event.UndoDone:
		if b.Error != "" {
			e.Host = cmp.Or(b.About, e.Host)
			m.failure(e, "could not be reverted: "+cmp.Or(b.Summary, b.ID)+": "+b.Error)
		}
	default:
		m.step(e)
		m.block(e)
		m.record(e)
	}
}

// begin is a new process: what the one before had under way has no end.
func (m *pageMaker) begin(e event.Event, b event.RunStarted) {
	if n := len(m.p.Attempts); n > 0 && m.p.Attempts[n-1].Status == "" {
		m.settle(m.last, true)
	}
	m.p.Status, m.p.elapsed, m.p.hurried = "", 0, m.p.hurried || b.Urgent
	m.p.refused, m.p.tasksDone = nil, false
	m.p.Remedy = nil
	m.p.Attempts = append(m.p.Attempts, PageAttempt{Command: b.Command, Began: e.Time})
	m.p.Runbook = cmp.Or(b.Runbook, m.p.Runbook)
	m.p.Cluster = cmp.Or(b.Cluster, m.p.Cluster)
	m.p.Run = cmp.Or(m.p.Run, e.Run)
	for _, h := range b.Hosts {
		m.host(h)
	}
}

// settle ends what is under way, at the end of an attempt.
func (m *pageMaker) settle(at time.Time, cut bool) {
	m.attempt().CutOff = cut
	for k, since := range m.open {
		m.p.Spans = append(m.p.Spans, PageSpan{Host: k[1], Kind: pageKind(m.modules[k[0]]), Label: k[0], From: since, To: at, Cut: true})
	}
	clear(m.open)
	clear(m.running)
	for _, e := range m.broken {
		m.failure(e, e.Body.(event.ChangeDone).Error)
	}
	clear(m.broken)
	for i, t := range m.p.Turns {
		if !t.Began.IsZero() && t.Ended.IsZero() {
			m.p.Turns[i].Ended, m.p.Turns[i].Took = at, at.Sub(t.Began)
		}
	}
	for i, w := range m.p.Waits {
		if w.To.IsZero() {
			m.p.Waits[i].To = at
		}
	}
}

func (m *pageMaker) host(name string) {
	if name != "" && !slices.Contains(m.p.Hosts, name) {
		m.p.Hosts = append(m.p.Hosts, name)
	}
}

func (m *pageMaker) task(step, moduleName string) {
	if step == "" {
		return
	}
	if _, known := m.modules[step]; !known {
		m.p.Tasks = append(m.p.Tasks, PageTask{Step: step})
	}
	m.modules[step] = cmp.Or(m.modules[step], moduleName)
}

// step takes in what is told of tasks and changes.
func (m *pageMaker) step(e event.Event) {
	switch b := e.Body.(type) {
	case event.StepStarted:
		m.task(e.Step, b.Module)
		m.index[e.Step] = b.Index
		if !b.Planning {
			m.acts(e.Time)
		}
	case event.ChangeStarted:
		m.p.raw.add(b)
		m.acts(e.Time)
		if k := [2]string{e.Step, e.Host}; m.open[k].IsZero() {
			m.open[k] = e.Time
		}
	case event.ChangeDone:
		m.p.raw.discount(b)
		switch {
		case b.Error != "":
			m.broken[[2]string{e.Step, e.Host}] = e
			m.p.touched = m.p.touched || !b.Untouched
		case !b.Waited && !b.Unchanged:
			m.p.Changes++
			m.p.changed[e.Host] = true
		}
	case event.HostDone:
		m.hostDone(e, b)
	}
}

// acts notes when an attempt was done with planning.
func (m *pageMaker) acts(at time.Time) {
	if a := m.attempt(); a.Acted.IsZero() {
		a.Acted = at
	}
}

func (m *pageMaker) hostDone(e event.Event, b event.HostDone) {
	m.host(e.Host)
	m.task(e.Step, "")
	key := [2]string{e.Step, e.Host}
	delete(m.open, key)
	delete(m.broken, key) // the host's own error tells of it
	c := entryOf(m.cells, &m.p.Cells, key, PageCell{Step: e.Step, Host: e.Host})
	if c.Status != "" {
		c.Before = append(c.Before, c.Status)
	}
	c.Status, c.Changed, c.Took = b.Status, c.Changed+b.Changed, c.Took+max(b.Duration, 0)
	if b.Handled == "" {
		m.failure(e, b.Error)
	} else if b.Error != "" {
		m.p.Warnings = m.message(m.p.Warnings, "w", e, string(b.Handled)+": "+b.Error)
	}
	if b.Status == event.Skipped || b.Status == event.NotRun {
		return
	}
	m.p.Spans = append(m.p.Spans, PageSpan{
		Host: e.Host, Kind: pageKind(m.modules[e.Step]), Label: e.Step, From: m.since(e.Time, b.Duration), To: e.Time, Status: b.Status,
	})
}

// since is when something began that ended at a time, but not before the attempt did.
func (m *pageMaker) since(at time.Time, took time.Duration) time.Time {
	return slices.MaxFunc([]time.Time{at.Add(-max(took, 0)), m.attempt().Began}, time.Time.Compare)
}

// block takes in what is told of rolling blocks.
func (m *pageMaker) block(e event.Event) {
	switch b := e.Body.(type) {
	case event.BlockPlanned:
		m.course(e, b)
	case event.NodeStarted:
		m.acts(e.Time)
		m.host(e.Host)
		position := 0
		for _, t := range m.p.Turns {
			position = max(position, t.Actual)
		}
		m.p.Turns = append(m.p.Turns, PageTurn{Block: b.Block, Host: e.Host, Actual: position + 1, Of: b.Of, Began: e.Time, Takes: b.Takes})
	case event.NodeDone:
		m.nodeDone(e, b)
	case event.Paused:
		if !b.Overdue {
			m.p.Waits = append(m.p.Waits, PageWait{Block: b.Block, Reason: b.Reason, From: e.Time})
		}
	case event.Continued:
		for i, w := range m.p.Waits {
			if w.Block == b.Block && w.To.IsZero() {
				m.p.Waits[i].To, m.p.Waits[i].By = e.Time, b.By
			}
		}
	}
}

func (m *pageMaker) nodeDone(e event.Event, b event.NodeDone) {
	m.host(e.Host)
	for i := len(m.p.Turns) - 1; i >= 0; i-- {
		t := &m.p.Turns[i]
		if t.Block == b.Block && t.Host == e.Host && t.Ended.IsZero() && !t.Began.IsZero() {
			t.Ended, t.Took, t.Status, t.Reason = e.Time, b.Duration, b.Status, b.Reason
			return
		}
	}
	if b.Status == event.Skipped && slices.ContainsFunc(m.p.Turns, func(t PageTurn) bool { return t.Block == b.Block && t.Host == e.Host }) {
		return // through already, in an earlier attempt
	}
	m.p.Turns = append(m.p.Turns, PageTurn{Block: b.Block, Host: e.Host, Ended: e.Time, Took: b.Duration, Status: b.Status, Reason: b.Reason})
}

// course keeps the plan of each attempt; later ones of the same attempt are counted.
func (m *pageMaker) course(e event.Event, b event.BlockPlanned) {
	attempt := len(m.p.Attempts)
	for i := range m.p.Courses {
		c := &m.p.Courses[i]
		if c.Block != b.Block || c.attempt != attempt {
			continue
		}
		c.Again++
		if !pageTail(c.last, b.Order) {
			c.Reordered = true
		}
		c.last = b.Order
		return
	}
	m.p.Courses = append(m.p.Courses, PageCourse{At: e.Time, Block: b.Block, Order: b.Order, Showing: b.Showing, last: b.Order, attempt: attempt})
}

// pageTail reports whether the hosts of a later order stand in the same order in the earlier one.
func pageTail(before, after []string) bool {
	at := 0
	for _, h := range after {
		i := slices.Index(before[at:], h)
		if i < 0 {
			return false
		}
		at += i + 1
	}
	return true
}

// failure keeps an error; the same one told of several hosts or layers is one.
func (m *pageMaker) failure(e event.Event, text string) {
	if text != "" {
		m.p.Errors = m.message(m.p.Errors, "e", e, text)
	}
}

func (m *pageMaker) message(list []PageMessage, kind string, e event.Event, text string) []PageMessage {
	text = strings.TrimPrefix(text, e.Host+": ")
	msg := entryOf(m.seen, &list, kind+"\x00"+e.Step+"\x00"+text, PageMessage{At: e.Time, Step: e.Step, Text: text})
	msg.Times++
	if e.Host != "" {
		msg.Hosts = lists.AppendNew(msg.Hosts, e.Host)
	}
	return list
}

// pageKind is what a task is about, for its colour and for the table of times.
func pageKind(moduleName string) string {
	switch moduleName {
	case "drain", "upgrade", "reboot", "release":
		return moduleName
	case "major_install":
		return "upgrade"
	case "node_healthy", "boot_ready", "ha_migrated":
		return "verify"
	case "packages_download", "major_download", "repository":
		return "fetch"
	case "preflight", "major_check", "health", "assert", "wait_for", "network_check", "pause", "gate":
		return "check"
	default:
		return "work"
	}
}
