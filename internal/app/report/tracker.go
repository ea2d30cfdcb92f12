package report

import (
	"cmp"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/plan/reasons"
)

// Level is how much a person wants to read.
type Level int

// The levels. Trace adds every remote command with its time.
const (
	Quiet Level = iota - 1
	Normal
	Verbose
	Trace
)

// Options are what every sink for people needs.
type Options struct {
	Look
	Level Level
	Now   func() time.Time
	// Columns tells the width of a terminal that may be resized; may be nil.
	Columns func() int
	// Logs names the place of a run's log files, for the summary of a run that failed; may be nil.
	Logs func(run string) string
	// Flags follow the commands that a summary suggests, such as " --state-dir /srv/pxrun".
	Flags string
	// Site precedes them in a command that needs the site.
	Site string
	// Replay is set for a recorded run: no plan or error is shown beside its events, so the summary gives the reason.
	Replay bool
	// RolledBack says that a later run has rolled the recorded run back, so the advice of its summary is out of date.
	RolledBack bool
	// Started is when a resumed run first began, if the events of its earlier attempts are not shown.
	Started time.Time
	// Past are the events of those attempts. The summary includes their work.
	Past []event.Event
	// EarlierRun returns the events of the last run of the same runbook, for the estimate of the time left. It may be nil.
	EarlierRun func() []event.Event
}

// tracker is what is known of a run from its events so far. It is a fold: no clock, no writer.
type tracker struct {
	overall    summary.Builder // of all attempts
	run        string
	start      event.RunStarted
	began      time.Time
	first      time.Time // when the first of the attempts seen began
	steps      map[string]*stepState
	active     []*stepState
	finished   int // steps
	inLoops    int // finished steps that a loop had reserved
	broken     int // changes that were begun and failed
	raw        rawChanges
	planning   bool            // tasks are being planned, before the first one acts
	acted      bool            // the first task that acts has been announced
	shownDown  []int           // guests whose failed start was shown
	outage     bool            // a guest has been down
	restored   int             // temporary changes that were taken back
	incomplete int             // undos that did only a part of their work
	dialled    map[string]bool // hosts whose first connection has succeeded or failed
	stopping   bool            // the run was interrupted
	over       bool            // the summary is written
	estimate   estimate
	taskTimes  *taskTimes
	times      map[string]time.Duration // of each host, all steps together
	hosts      []string                 // in the order in which they were first heard of
	places     map[string]int           // of each host in hosts, from 1
	turns      []*turnState             // hosts of rolling blocks under way
	waits      []*waitState
	rollout    rollout
	warnedBy   map[string]string       // the first task that gave a warning or a note, by host and text
	planned    map[string]plannedCount // by task
	doneBefore map[stepOnHost]bool     // what the plan of a resume leaves out
	closing    []string                // warnings that follow the summary
	lastError  string                  // the gist of the last error that was shown
	sinceError int                     // rows that a terminal has shown, starting with that error
	rolls      bool                    // the run has a rolling block with a course
	working    time.Time               // when the first task after the plan started
}

// stepState is one task under way.
type stepState struct {
	// reserved is event.StepStarted.Reserved. Such a task is shown only if it runs.
	reserved bool
	inBlock  bool // a rolling block shows its changes host by host
	notes    folded[string]

	path, module string
	planning     bool
	hosts        []string
	began        time.Time
	at           map[string]*hostState
	made         []*module.Change // changes made on any host
	problems     []Problem
	outcome      map[event.Status]int
	reason       string // of a skipped or deferred step
	running      map[string]*module.Change
	since        map[string]time.Time      // of the running changes
	items        map[string]event.Progress // by host, of items that run at once
}

// hostState is one task on one host.
type hostState struct {
	doing string
	since time.Time
	done  bool
}

func newTracker() *tracker {
	return &tracker{
		steps: map[string]*stepState{}, times: map[string]time.Duration{}, places: map[string]int{},
		dialled: map[string]bool{}, taskTimes: newTaskTimes(),
		warnedBy: map[string]string{}, planned: map[string]plannedCount{}, doneBefore: map[stepOnHost]bool{},
	}
}

func (t *tracker) meet(host string) {
	if host != "" && t.places[host] == 0 {
		t.hosts = append(t.hosts, host)
		t.places[host] = len(t.hosts)
	}
}

// see takes an event in. It returns the step that the event is about, if any.
func (t *tracker) see(e event.Event) *stepState {
	t.run = e.Run
	t.overall.Add(e)
	t.meet(e.Host)
	s := t.steps[e.Step]
	t.turn(e, s)
	t.trackPhases(e)
	t.trackEstimate(e)
	t.taskTimes.track(e)
	t.trackWaits(e)
	t.trackProgress(e)
	switch b := e.Body.(type) {
	case event.RunStarted:
		first := cmp.Or(t.first, e.Time)
		overall := t.overall
		*t = *newTracker()
		t.overall = overall
		t.run, t.start, t.began, t.first = e.Run, b, e.Time, first
		for _, host := range b.Hosts {
			t.meet(host)
		}
	case event.Warning:
		t.warnedBy[e.Host+b.Text] = cmp.Or(t.warnedBy[e.Host+b.Text], e.Step)
	case event.BlockPlanned:
		t.rolls = true
	case module.Downtime:
		t.outage = true
	case event.HostConnected:
		t.dialled[e.Host] = true
	case event.UndoDone:
		t.countUndo(b)
	case event.StepStarted:
		s = t.begin(e, b)
	case event.StepPlanned:
		if s != nil && s.planning {
			t.planned[e.Step] = t.planned[e.Step].plus(b)
			if b.Code == reasons.DoneBefore {
				t.doneBefore[stepOnHost{e.Step, e.Host}] = true
			}
		}
		if s != nil && (b.Skipped != "" || b.Deferred != "") {
			s.reason = b.Skipped + b.Deferred
		}
	case event.ChangeStarted:
		t.raw.add(b)
		if s != nil {
			s.running[b.Change.ID], s.since[b.Change.ID] = new(b.Change), e.Time
			s.host(e.Host).doing, s.host(e.Host).since = headline(b.Change.Text()), e.Time
		}
	case event.Progress:
		if s != nil {
			s.items[e.Host] = b
		}
	case event.ChangeDone:
		t.raw.discount(b)
		if b.Error != "" && !b.Untouched && !b.Unchanged {
			t.broken++
		}
		if s != nil {
			s.changeDone(e, b)
		}
	case event.HostDone:
		t.times[e.Host] += b.Duration
		if s != nil {
			s.hostDone(e, b)
		}
	case event.StepDone:
		t.finished++
		if s != nil && s.reserved {
			t.inLoops++
		}
		t.active = slices.DeleteFunc(t.active, func(a *stepState) bool { return a == s })
		if s != nil { // only this event's report needs the changes
			kept := *s
			kept.made, t.steps[e.Step] = nil, &kept
		}
	}
	return s
}

func (t *tracker) countUndo(u event.UndoDone) {
	switch {
	case u.Error != "", u.ByChange:
	case u.Code == reasons.IncompleteUndo:
		t.incomplete++
	default:
		t.restored++
	}
}

func (t *tracker) begin(e event.Event, b event.StepStarted) *stepState {
	s := &stepState{
		path: e.Step, module: b.Module, planning: b.Planning, reserved: b.Reserved, hosts: b.Hosts, began: e.Time,
		at: map[string]*hostState{}, outcome: map[event.Status]int{}, running: map[string]*module.Change{},
		since: map[string]time.Time{}, items: map[string]event.Progress{},
	}
	t.planning = b.Planning
	if b.Planning {
		t.planned[e.Step] = plannedCount{}
	}
	t.steps[e.Step] = s
	t.active = append(t.active, s)
	return s
}

// wasUnused reports whether a loop over results has skipped a task that it had reserved.
func (s *stepState) wasUnused(b event.StepDone) bool {
	return s != nil && s.reserved && b.Status == event.Skipped
}

func (s *stepState) host(name string) *hostState {
	h, ok := s.at[name]
	if !ok {
		h = &hostState{since: s.began}
		s.at[name] = h
	}
	return h
}

func (s *stepState) changeDone(e event.Event, b event.ChangeDone) {
	c, ok := s.running[b.ID]
	if !ok {
		return
	}
	delete(s.running, b.ID)
	delete(s.since, b.ID)
	c.Host = cmp.Or(c.Host, e.Host)
	if b.Error == "" && !b.Unchanged {
		s.made = append(s.made, c)
	}
	s.host(e.Host).doing = ""
}

func (s *stepState) hostDone(e event.Event, b event.HostDone) {
	h := s.host(e.Host)
	h.done, h.doing = true, ""
	s.outcome[b.Status]++
	if b.Error != "" && b.Status != event.Cancelled {
		s.problems = append(s.problems, Problem{Host: e.Host, Text: b.Error})
	}
}

// outcomes says how a step ended, in the order in which people care.
func (s *stepState) outcomes() []event.Status {
	order := []event.Status{
		event.Failed, event.Refused, event.Unreachable, event.Cancelled, event.Changed, event.OK, event.Deferred, event.Skipped, event.NotRun,
	}
	return slices.DeleteFunc(order, func(status event.Status) bool { return s.outcome[status] == 0 })
}

// turnState is a host whose turn it is in a rolling block.
type turnState struct {
	host  string
	began time.Time
	takes time.Duration
	at    string // the step in which it is
	// ended has the tasks that are over for the host, and lastEnd the time at which its present phase began.
	ended   map[string]event.Status
	lastEnd time.Time
	failed  bool
}

// turn follows the hosts of rolling blocks.
func (t *tracker) turn(e event.Event, s *stepState) {
	drop := func() {
		t.turns = slices.DeleteFunc(t.turns, func(h *turnState) bool { return h.host == e.Host })
	}
	switch b := e.Body.(type) {
	case event.NodeStarted:
		drop()
		t.turns = append(t.turns, &turnState{host: e.Host, began: e.Time, lastEnd: e.Time, takes: b.Takes, ended: map[string]event.Status{}})
		return
	case event.NodeDone:
		drop()
		return
	}
	if s == nil || s.planning {
		return
	}
	for _, h := range t.turns {
		if h.host == e.Host {
			h.at = e.Step
			s.inBlock = true
		}
	}
}
