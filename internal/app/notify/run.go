package notify

import (
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/remedy"
)

// Run is what the messages of a run need to know beside its events.
type Run struct {
	Runbook, Cluster string
	// Command is the one that created the run: apply, run, repl, release.
	Command string
	// Schedule is the schedule that drives this process; "" if a person does.
	Schedule string
	// ScheduledRun identifies the schedule's firing, and Claim this process's claim on it; "" if there is none.
	ScheduledRun, Claim string
	// By names who started the run, and who resumed it.
	By  string
	Lab bool
	// Flags follow commands for this machine, SharedFlags those for any machine that has the site.
	Flags, SharedFlags string
	// Place has the --limit of a resume.
	Place remedy.Place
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
	soFar     SoFar
	results   []string // that tasks have told of the whole cluster
	// earlier is the work of the attempts before this one, and current that of this one so far.
	earlier, current work
	made             []event.TaskHost             // one for each change of both, in their order
	down             []string                     // hosts, in this attempt
	rescue           []string                     // how to bring them back
	kept             map[module.KeptFile][]string // hosts
	rebootDue        map[string]string            // reason by host
	rejected         string                       // by whom, in this attempt
	// shown are all packages that were ever in a host's set, and packages the latest sets.
	shown    map[event.TaskHost][]string
	packages event.Packages
	// expected are the differences in versions that each check before an upgrade first saw, found those of each check after one.
	expected, found map[string]map[string]string // by task and package

	notifiedDown   summary.Outages
	outageMessages int

	// What the IDs of messages are made of. It comes from the events alone, so every controller counts alike.
	attempts, ends int
	questions      map[string]*question // by block and host
	answered       []string             // IDs of the questions that have ended, until the sink takes them
}

// work is what one or more attempts have done.
type work struct {
	changes int
	took    time.Duration
	since   time.Time // of a single attempt
	ended   bool
}

// question is the latest one about a host of a block.
type question struct {
	number, reminders int
	open              bool
	text              string
}

func newTracker(r Run) *tracker {
	t := &tracker{Run: r, kept: map[module.KeptFile][]string{}, rebootDue: map[string]string{}, questions: map[string]*question{}}
	t.expected, t.found = map[string]map[string]string{}, map[string]map[string]string{}
	t.shown = map[event.TaskHost][]string{}
	for _, e := range r.Past {
		if t.observe(e); !t.current.since.IsZero() {
			t.current.took = max(e.Time.Sub(t.current.since), 0)
		}
		if done, ok := e.Body.(event.RunDone); ok {
			t.failed = Failure(done.Status)
			t.notifiedDown = t.unplanned()
		}
	}
	return t
}

// Failure reports whether a run that ended with this status has to be recovered from.
func Failure(s event.Status) bool { return !summary.Succeeded(s) && s != event.Deferred }

func (t *tracker) scheduled() bool { return t.Schedule != "" }

// shared reports whether another controller may go on with the run.
func (t *tracker) shared() bool {
	return t.scheduled() || len(t.Past) > 0 || t.began || len(t.questions) > 0
}

// QuestionsOf begins the IDs of a run's questions.
func QuestionsOf(run string) string { return run + "/question/" }

func (t *tracker) questionID(about string) string {
	return fmt.Sprintf("%s%s/%d/", QuestionsOf(t.id), about, t.questions[about].number)
}

func (t *tracker) ask(about string, b event.Paused) {
	if t.questions[about] == nil {
		t.questions[about] = &question{}
	}
	switch q := t.questions[about]; {
	case b.Overdue:
		q.reminders++
	case b.Again && q.number > 0: // also after a cancel
		q.open = true
	case !q.open, b.Confirm && b.Reason != q.text: // a takeover may come to another prompt
		*q = question{number: q.number + 1, open: true, text: b.Reason}
	}
}

func (t *tracker) answer(about string) {
	if q := t.questions[about]; q != nil && q.open {
		q.open, t.answered = false, append(t.answered, t.questionID(about))
	}
}

// endID has the outcome in it: a controller that was cut off may report a failure while its successor succeeds. A firing
// that changed nothing has no record, and is run again under another id if its controller dies.
func (t *tracker) endID(status event.Status) string {
	if summary.Succeeded(status) {
		status = event.OK
	}
	if t.ScheduledRun != "" && !t.began {
		return fmt.Sprintf("%s/end/%s", t.ScheduledRun, status)
	}
	return fmt.Sprintf("%s/end/%d/%s", t.id, t.ends, status)
}

func (t *tracker) observe(e event.Event) {
	t.id = e.Run
	t.soFar.Add(e)
	switch b := e.Body.(type) {
	case event.RunStarted:
		if t.opening, t.Runbook, t.Cluster = b, b.Runbook, b.Cluster; t.current.ended {
			t.reverted = 0
		}
		t.earlier = work{changes: t.earlier.changes + t.current.changes, took: t.earlier.took + t.current.took}
		t.current = work{since: e.Time}
		t.attempts, t.down, t.rescue, t.rejected = t.attempts+1, nil, nil, ""
	case event.Paused:
		if b.Answer != "" {
			t.ask(b.Block+"/"+e.Host, b)
		}
	case event.Continued:
		t.answer(b.Block + "/" + e.Host)
	case event.Rejected:
		t.rejected = b.By
		t.answer(b.Block + "/" + e.Host)
	case event.RunDone:
		t.ends, t.current.ended = t.ends+1, true
		for about := range t.questions {
			t.answer(about)
		}
	case event.ChangeStarted:
		t.began = true
		slight := b.Change.Asks || b.Change.CacheOnly || b.Outside.Informs()
		t.changed = t.changed || !slight
	case event.ChangeDone:
		if b.Error == "" && !b.Waited && !b.Unchanged {
			t.current.changes++
			t.made = append(t.made, event.TaskHost{Task: e.Step, Host: e.Host})
		}
	case event.Note:
		if b.Result && e.Step != "" && e.Host == "" {
			t.results = lists.AppendNew(t.results, b.Text)
		}
	case event.UndoDone:
		if b.Error == "" && !b.ByChange && b.Code != reasons.IncompleteUndo {
			t.reverted++
		}
	case module.NodeDown:
		t.down = lists.AppendNew(t.down, e.Host)
		if b.Next != "" {
			t.rescue = lists.AppendNew(t.rescue, fmt.Sprintf("First bring %s back: %s. Check: %s", e.Host, b.Next, b.Look))
		}
	case module.PackageSet:
		t.packages = t.packages.With(b)
		for _, g := range b.Groups {
			for _, host := range g.Hosts {
				key := event.TaskHost{Task: b.Task, Host: host}
				for _, v := range g.Packages {
					t.shown[key] = lists.AppendNew(t.shown[key], v.Package)
				}
			}
		}
	case module.VersionCheck:
		if _, seen := t.expected[e.Step]; b.Final {
			t.found[e.Step] = b.Differ
		} else if !seen {
			t.expected[e.Step] = b.Differ
		}
	case module.KeptFile:
		t.kept[b] = lists.AppendNew(t.kept[b], e.Host)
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
		if !t.announced && t.startsWith(b) {
			t.announced = true
			m := t.started()
			if m.ID = t.id + "/started"; !t.scheduled() {
				m.ID = fmt.Sprintf("%s/%d", m.ID, t.attempts)
			}
			return []Message{m}
		}
	case event.Paused:
		if b.Answer != "" { // otherwise it goes on by itself
			about, m := b.Block+"/"+e.Host, t.paused(b)
			if m.ID, m.Expires = t.questionID(about), b.Until; b.Overdue {
				m.ID += fmt.Sprint(t.questions[about].reminders)
			}
			return []Message{m}
		}
	case module.Alert:
		return t.alerted(b)
	case event.HandedOver:
		if !t.scheduled() && t.shared() && b.Restart == "" { // no other controller looks for it
			m := t.handedOver()
			m.ID = fmt.Sprintf("%s/handover/%d", t.id, t.attempts)
			return []Message{m}
		}
	case event.RunDone:
		m := t.ended(b)
		return lists.Map(t.moments(b, targets), func(moment string) Message {
			return Message{Event: moment, Run: m.Run, Subject: m.Subject, Body: m.Body, ID: t.endID(b.Status), Claim: t.Claim}
		})
	}
	return nil
}

// startsWith reports whether an event is the one to announce the run. A scheduled run may have nothing to change, and its
// takeover repeats the message under the same ID. A resume may be refused until its first change.
func (t *tracker) startsWith(body event.Body) bool {
	if t.scheduled() {
		return t.changed
	}
	_, isChange := body.(event.ChangeStarted)
	return isChange || len(t.Past) == 0
}

// moments are all that the end of a run counts as.
func (t *tracker) moments(b event.RunDone, targets []Target) []string {
	var moments []string
	add := func(moment string, holds bool) {
		if holds {
			moments = append(moments, moment)
		}
	}
	if summary.Succeeded(b.Status) {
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
	past := event.Fold(t.Past)
	return t.FailedBefore || len(t.Past) > 0 && Failure(past.Status) && (past.HandedOver == nil || t.failed)
}
