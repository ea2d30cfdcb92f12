package controller

import (
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/records"
	"github.com/pxrun/pxrun/internal/pve/lease"
	"github.com/pxrun/pxrun/modules/cluster"
)

// A run needs more than a plan does: a journal, a copy of it on the nodes, the lease and notifications. This file sets
// these up and starts the engine with them. A new run enters at begin. A resume has its journal already, and enters at
// startRecordedEngine.

// begin creates a new run in the journal, and its engine.
func (s *session) begin(m journal.Meta, signals *Interrupts) (*journal.Run, error) {
	store, err := s.c.Store()
	if err != nil {
		return nil, err
	}
	m.Generation = records.NextGeneration(m) // numbers the processes that write the run's record
	run, err := s.c.createRun(store, m)
	if err != nil {
		return nil, stateError(err)
	}
	if err := s.startRecordedEngine(run, nil, engine.Config{Command: m.Command}, signals); err != nil {
		return nil, errors.Join(err, run.Close())
	}
	return run, nil
}

// createRun creates the journal. An invalid limit for the archive of old runs is only a warning, since this run does not need it.
func (c *Controller) createRun(store *journal.Store, m journal.Meta) (*journal.Run, error) {
	run, err := store.Create(m)
	if err != nil {
		return nil, err
	}
	if _, err := store.ArchiveLimit(); err != nil {
		c.View.Warn(err.Error() + ". All archived runs are kept until you fix the file.")
	}
	return run, nil
}

// startRecordedEngine creates the engine for a run with an open journal. past is the run's history in a resume, or nil.
func (s *session) startRecordedEngine(run *journal.Run, past *event.History, cfg engine.Config, signals *Interrupts) error {
	c := s.c
	if err := s.digestSources(); err != nil {
		return stateError(err)
	}
	// A plan from another machine may have used another key for its digest of the site, so the digests cannot be compared.
	// Adopt the plan's digest; checkCheckout compares the files instead.
	if s.req.Saved.hasManifest() {
		s.siteDigest = s.req.Saved.plan.Source
	}
	s.hasJournal, s.run = true, run
	s.past = past
	s.mirror = s.mirrorTo(run)
	sinks := s.openRunSinks(run, past)
	bus := event.NewBus(event.BusConfig{
		Run: run.ID(), Now: c.Now, Redact: c.Secrets.Redact, RedactCommand: c.Secrets.RedactCommand,
		Sinks: sinks, LastWarnings: s.lastWarnings,
	})
	cfg.RunID = run.ID()
	cfg.Keep, cfg.Outputs = run.Keep, run  // where the engine stores data beside the events
	cfg.Consent = s.newApprovalWaiter(run) // waits for approvals during the run
	cfg.Review = s.reviewLatePlan          // approves the plans that are made during the run
	cfg.Pending = s.pendingUndosOfOtherRuns(run)
	cfg.Began, cfg.Urgent = s.began, s.urgent
	cfg.Redial, _ = s.net.(engine.Redialer) // for tasks that change a host's address
	s.setEngineLease(&cfg, run)
	s.setEngineHistory(&cfg, past)
	s.startEngine(cfg, bus, signals)
	return nil
}

// setEngineLease tells the engine how to connect and take the lease, and in whose name. Yield names the file that marks an
// emergency shutdown: on a host with that file, the run is refused the lease or loses it.
func (s *session) setEngineLease(cfg *engine.Config, run *journal.Run) {
	keeper := &custody{s: s, run: run, leases: lease.New(lease.Config{Yield: emergencyStopFile(s.book)})}
	cfg.Locker, cfg.Dial = keeper, keeper.dial
	if s.urgent { // an emergency shutdown cannot wait for a lease
		cfg.Locker, cfg.Dial = nil, s.dialUrgently
	}
	cfg.Gone = s.c.Gone // tells whether the owner of another lease has died
	cfg.Owner = engine.Owner{
		Run: run.ID(), Controller: s.c.Owner, PID: os.Getpid(), Runbook: s.book.Name, Since: s.c.Now(),
		Holder: run.Meta().Holder, Generation: records.NextGeneration(run.Meta()),
	}
}

// setEngineHistory gives the engine what it needs for a resume, and restores the host addresses that the run has changed.
func (s *session) setEngineHistory(cfg *engine.Config, past *event.History) {
	cfg.Past = past
	cfg.Edited = s.edited
	cfg.OnDoubt = s.req.OnDoubt
	cfg.Place = s.req.Place
	cfg.Postponed = s.postponed
	// Directly after a crash, an unedited run trusts what it read before the crash, and asks the user nothing.
	cfg.Replay = s.followsCrash
	if cfg.Redial != nil && past != nil {
		for host, address := range past.Addresses {
			cfg.Redial.Reconnect(host, address)
		}
	}
}

// openRunSinks creates the sinks of a recorded run, in the order in which they get each event. The journal is first.
func (s *session) openRunSinks(run *journal.Run, past *event.History) []event.Sink {
	c := s.c
	sinks := []event.Sink{run}
	if !s.urgent {
		sinks = append(sinks, s.mirror)
	}
	if c.Detach != nil {
		s.detacher = &detacher{s: s, detach: c.Detach, poll: cancelPoll}
		sinks = append(sinks, s.detacher)
	} else if s.req.Schedule != "" {
		sinks = append(sinks, s.newCancelWatcher())
	}
	s.outcome = runOutcome{runbook: s.book.Name, hidden: map[string]module.Reading{}}
	sinks = append(sinks, c.View.Report(run), &s.outcome)
	if s.messages = s.notifier(run, past); s.messages != nil {
		sinks = append(sinks, s.messages)
	}
	return sinks
}

func (s *session) mirrorTo(run *journal.Run) *records.Mirror {
	return records.NewMirror(records.Config{
		Run: run, Site: s.doc.Site, Connect: s.net.Conn, Warn: s.warn,
		Export:     func(m journal.Meta) journal.Meta { return exportMeta(m, s.c.Secrets.Redact) },
		Disruptive: func(c module.Change) bool { return c.Action == module.Reboot || cluster.Reforms(c) },
	})
}

// pendingUndosOfOtherRuns returns the undos of the temporary changes that other runs have left. If a task of this run
// reverts such a change, its undo is no longer pending. Runs that share no site file with this run are ignored, because
// their host names may mean other machines.
func (s *session) pendingUndosOfOtherRuns(run *journal.Run) []event.Pending {
	store, err := s.c.Store()
	if err != nil {
		return nil
	}
	pending, err := store.Pending()
	if err != nil || len(pending) == 0 {
		return nil
	}
	runs, err := store.List()
	if err != nil {
		return nil
	}
	mine := run.Meta()
	same := map[string]bool{}
	for _, r := range runs {
		same[r.ID] = r.ID != mine.ID && sameMachines(r.Meta, mine)
	}
	return slices.DeleteFunc(pending, func(p event.Pending) bool { return !same[p.Run] })
}

// shareFiles reports whether two sites have a file in common, named by itself or by its folder.
func shareFiles(a, b []string) bool {
	isFileIn := func(file, folder string) bool { return filepath.Ext(file) != "" && filepath.Dir(file) == folder }
	return slices.ContainsFunc(a, func(x string) bool {
		return slices.ContainsFunc(b, func(y string) bool {
			return x == y || isFileIn(x, y) || isFileIn(y, x)
		})
	})
}
