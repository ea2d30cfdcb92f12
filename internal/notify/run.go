package notify

import (
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// Run is what the messages of a run need to know beside its events.
type Run struct {
	Runbook, Cluster string
	// Command is the one that created the run: apply, run, repl, release.
	Command string
	// Schedule is the schedule that drives this process; "" if a person does.
	Schedule string
	// By names who started the run, and who resumed it.
	By  string
	Lab bool
	// Flags follow commands for this machine, SharedFlags those for any machine that has the site.
	Flags, SharedFlags string
	// Past are the events of a resumed run's earlier attempts.
	Past []event.Event
	// FailedBefore says that the previous run of the same runbook and cluster did not end well.
	FailedBefore bool
}

// tracker follows the events of a run and decides on its messages.
type tracker struct {
	Run
	id        string
	opening   event.RunStarted
	announced bool // the start was reported
	began     bool // a change was begun, in any attempt
	changed   bool // more than a cache, in any attempt
	failed    bool // an earlier attempt ended badly
	reverted  int
	nodesDone []string
	kept      map[module.KeptFile][]string // hosts
	rebootDue map[string]string            // reason by host
}

func newTracker(r Run) *tracker {
	t := &tracker{Run: r, kept: map[module.KeptFile][]string{}, rebootDue: map[string]string{}}
	for _, e := range r.Past {
		t.observe(e)
		if done, ok := e.Body.(event.RunDone); ok {
			t.failed = Failure(done.Status)
		}
	}
	t.announced = t.scheduled() && t.changed
	return t
}

// Failure reports whether a run that ended with this status has to be recovered from.
func Failure(s event.Status) bool { return !succeeded(s) && s != event.Deferred }

func succeeded(s event.Status) bool { return s == event.OK || s == event.Changed || s == event.Skipped }

func (t *tracker) scheduled() bool { return t.Schedule != "" }

func (t *tracker) observe(e event.Event) {
	t.id = e.Run
	switch b := e.Body.(type) {
	case event.RunStarted:
		t.opening, t.Runbook, t.Cluster, t.reverted = b, b.Runbook, b.Cluster, 0
	case event.ChangeStarted:
		t.began = true
		t.changed = t.changed || !b.Change.Asks && !b.Change.CacheOnly
	case event.UndoDone:
		if b.Error == "" && !b.ByChange {
			t.reverted++
		}
	case event.NodeDone:
		if succeeded(b.Status) {
			t.nodesDone = including(t.nodesDone, e.Host)
		}
	case module.KeptFile:
		t.kept[b] = including(t.kept[b], e.Host)
	case module.RebootCheck:
		delete(t.rebootDue, e.Host)
		if len(b.Reasons) > 0 {
			t.rebootDue[e.Host] = b.Reasons[0]
		}
	}
}

// messages are the alternatives for one event, the most urgent first. A target gets the first one that it asks for.
func (t *tracker) messages(e event.Event, targets []Target) []Message {
	t.observe(e)
	switch b := e.Body.(type) {
	case event.RunStarted, event.ChangeStarted:
		// A scheduled run is announced with its first change: there may be none.
		if !t.announced && (t.changed || !t.scheduled()) {
			t.announced = true
			return []Message{t.started()}
		}
	case event.Paused:
		if b.Answer != "" { // otherwise it goes on by itself
			return []Message{t.paused(b)}
		}
	case event.RunDone:
		m := t.ended(b)
		var all []Message
		for _, moment := range t.moments(b, targets) {
			all = append(all, Message{moment, m.Subject, m.Body})
		}
		return all
	}
	return nil
}

// moments are all that the end of a run counts as.
func (t *tracker) moments(b event.RunDone, targets []Target) []string {
	var moments []string
	add := func(moment string, holds bool) {
		if holds {
			moments = append(moments, moment)
		}
	}
	if succeeded(b.Status) {
		changed := b.Status == event.Changed
		if t.scheduled() {
			changed = t.changed
		}
		add(event.MomentAttention, t.scheduled() && len(t.chores(b)) > 0)
		add(event.MomentRecovered, t.recovered())
		add(string(event.Changed), changed)
		add(string(event.OK), !changed)
		add(event.MomentDone, true)
	} else {
		add(string(b.Status), true)
		add(string(event.Failed), t.scheduled() && b.Status == event.Cancelled)
		// Only on request: a site that routes deferred runs away from its pager must not get them back as attention.
		add(event.MomentAttention, t.scheduled() && routed(targets, event.MomentAttention) && (b.Status == event.Deferred || len(t.chores(b)) > 0))
	}
	add(event.MomentLeftover, len(b.Summary.Left) > 0)
	return moments
}

// recovered reports whether a success follows a failure. Taking over from a controller that died is not a recovery: nothing failed.
func (t *tracker) recovered() bool {
	if t.scheduled() {
		return t.failed || t.FailedBefore && t.changed
	}
	return t.FailedBefore || len(t.Past) > 0 && Failure(event.Fold(t.Past).Status)
}

func including(list []string, item string) []string {
	if slices.Contains(list, item) {
		return list
	}
	return append(list, item)
}
