package fleet

import (
	"context"
	"maps"
	"os"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

const (
	// A run that nobody follows stays in memory for the next page of it.
	keepUnwatched = 15 * time.Second
	maxUnwatched  = 8
	// reportEvery is the least time between two reports of a live run: each folds the whole journal.
	reportEvery = 2 * time.Second
)

type followers struct {
	versions atomic.Uint64

	mu    sync.Mutex
	byRun map[string]*follower
}

// follower holds the journal of one run, once for all who look at it. Command output is not in a journal.
type follower struct {
	f        *Fleet
	id       string
	changes  broadcast
	commands commandOutputs

	// These are guarded by the mutex of followers.
	used        time.Time
	subscribers int
	stop        context.CancelFunc
	stopped     <-chan struct{}

	mu          sync.Mutex
	info        journal.Info
	revision    journal.Revision
	next        int64
	live        *report.Live
	hasPackages bool
	update      rollbacks.History

	onlyCephFailed bool
	reason         string
	damaged        int
	// latest has all events. They are only appended to, so subscribers share them without a lock.
	latest Update

	page        *report.Page
	pageMade    time.Time
	pageVersion uint64
}

// follower finds or makes the follower of a run, and brings it up to date.
func (f *Fleet) follower(id string) (*follower, error) {
	w, _ := f.followers.get(f, id)
	return w, w.read()
}

// get also reports whether the follower keeps itself up to date.
func (l *followers) get(f *Fleet, id string) (_ *follower, polling bool) {
	defer l.trim()
	l.mu.Lock()
	defer l.mu.Unlock()
	w := l.byRun[id]
	if w == nil {
		w = &follower{f: f, id: id}
		l.byRun[id] = w
	}
	w.used = time.Now()
	return w, w.subscribers > 0
}

func (l *followers) trim() {
	l.mu.Lock()
	defer l.mu.Unlock()
	idle := slices.DeleteFunc(slices.Collect(maps.Values(l.byRun)), func(w *follower) bool { return w.subscribers > 0 })
	slices.SortFunc(idle, func(a, b *follower) int { return b.used.Compare(a.used) })
	for i, w := range idle {
		if i >= maxUnwatched || time.Since(w.used) >= keepUnwatched {
			delete(l.byRun, w.id)
		}
	}
}

func (w *follower) snapshot() Update {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.latest
}

// read takes in what is new on disk, and wakes the subscribers if there is anything.
func (w *follower) read() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	grown, err := w.readJournal()
	if err != nil {
		return w.f.public(err)
	}
	run := w.f.runOf(w.info)
	changed := !reflect.DeepEqual(run, w.latest.Run.Run)
	if changed || w.page != nil && (grown || w.pageVersion != w.latest.Version) && time.Since(w.pageMade) >= reportEvery {
		w.page, changed = nil, true // those who got an outdated report must ask again
	}
	if changed || grown {
		w.latest.Run, w.latest.Version = w.detail(run), w.f.followers.versions.Add(1)
		w.changes.notify()
	}
	return nil
}

func (w *follower) readJournal() (grown bool, err error) {
	revision, from := w.f.store.Revision(w.id), w.next
	anew := w.live == nil || revision != w.revision // a copy from the nodes may have replaced the file
	if anew {
		from = 0
	}
	tail, err := w.f.store.Tail(w.id, from)
	if err != nil {
		return false, err
	}
	if anew {
		w.live, w.latest.Events, w.damaged = report.NewLive(), nil, 0
		w.update = rollbacks.History{}
	} else if w.latest.Run.Remote && len(tail.Events) > 0 {
		return false, nil // it is being replaced, and the revision follows
	}
	w.info, w.revision, w.next = tail.Info, revision, tail.Next
	w.damaged += tail.Damaged
	w.latest.Events = append(w.latest.Events, tail.Events...)
	for _, e := range tail.Events {
		w.live.Add(e)
		w.update = w.update.With(e.Host, e.Body)
		switch b := e.Body.(type) {
		case event.RunStarted:
			w.reason = ""
		case module.PackageSet:
			w.hasPackages = true
		case event.RunDone:
			w.reason = b.Reason
			w.onlyCephFailed = b.Summary.Rollback != nil && len(b.Summary.Rollback.Ahead) == 0
		}
	}
	return anew || len(tail.Events) > 0, nil
}

func (w *follower) detail(run Run) RunDetail {
	_, noPlan := os.Stat(w.f.store.PlanFile(w.id))
	d := RunDetail{
		Run: run, Arguments: redacted(w.f, w.info.Arguments), Live: w.live.State(), Reason: w.reason, HasPlan: noPlan == nil, OutputRemoved: w.info.OutputRemoved,
		CanCancel: run.State == journal.Running && (w.info.Detached && w.info.Remote == nil || run.ResumeWait.Cancellable),
	}
	d.SecretArguments = secretArguments(w.info.Meta)
	d.HasPackages = w.hasPackages
	d.OnlyCephFailed = w.onlyCephFailed
	d.CanRollBack = w.f.canRollBack(run, w.update)
	// Resuming asks nobody, so it must not be a way to apply what was never approved. A script is approved task by task.
	d.CanResume = run.Site != "" && run.Command == "apply" && !w.info.Urgent &&
		controller.Incomplete(w.info, d.HasPlan) && !w.f.store.Archived(w.id)
	if run.State != journal.Running {
		d.Live.Active, d.Live.Waits, d.Live.Pause = nil, nil, nil
	}
	if n := len(w.latest.Events); n > 0 {
		d.Offset = OffsetOf(w.latest.Events[n-1])
	}
	return d
}

// Report is the report of a run. That of a live run may be two seconds old; subscribers get an update when there is a newer one.
func (f *Fleet) Report(id string) (*report.Page, error) {
	w, polling := f.followers.get(f, id)
	if !polling {
		if err := w.read(); err != nil {
			return nil, err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	m, running := w.info, w.info.State == journal.Running
	if w.page != nil && (running || len(w.page.Left) == 0) { // else another run may have reverted something
		return w.page, nil
	}
	of := report.PageOf{
		Run: id, Command: m.Command, Runbook: m.Runbook, Cluster: m.Cluster, By: m.By(), Version: m.Version, Lab: m.Lab,
		Running: running, Damaged: w.damaged, Location: time.Local, Flags: f.cfg.Controller.Flags, OutputRemoved: m.OutputRemoved,
		Site: controller.SiteFlags(w.info.Meta), Limit: w.info.Limit, Arguments: w.info.Arguments, Rollbacks: m.Rollbacks, Place: w.info.AdvisedPlace(),
	}
	if !running {
		var err error
		if of.Released, err = journal.Released(event.Fold(w.latest.Events).Pending, func() ([]event.Pending, error) {
			f.Rescan(id) // the index must not be older than the run's end
			return f.pending()
		}); err != nil {
			return nil, f.public(err)
		}
	}
	w.page, w.pageMade, w.pageVersion = report.NewPage(of, w.latest.Events), time.Now(), w.latest.Version
	return w.page, nil
}
