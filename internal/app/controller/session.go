package controller

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/records"
	"github.com/pxrun/pxrun/internal/plan/checkout"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/replay"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/lease"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/presence"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/cluster"
	"github.com/pxrun/pxrun/runbooks"
)

// session holds everything that one command needs for one runbook: the loaded site, the connections, and the engine
// with its event sinks. Controller.prepare creates it, and connect adds the network. Then planOnly starts an engine for
// a plan, or begin starts one for a run with a journal. closeSession ends the session.
type session struct {
	// scriptReview has the decisions for the resume of a script.
	scriptReview replay.Review

	// edited says that a resume has other files, variables or arguments than its run had.
	edited bool
	// replays says that the resume directly follows a crash; see isReplay.
	replays bool
	// uncached makes each host answer every read about its packages.
	uncached bool

	// dialed has the connections of the engine, by host. driftRunbooks is nil except in a drift check.
	dialed        *sync.Map
	driftRunbooks []string

	c         *Controller
	req       Request
	doc       *runbooks.Document
	book      *engine.Runbook
	net       Network
	bus       *event.Bus
	engine    *engine.Engine
	signals   *Interrupts
	mirror    *records.Mirror // nil unless the run is recorded
	detacher  *detacher       // nil for a run in the foreground
	reverted  []journal.Meta  // the runs whose temporary changes this one reverts
	run       *journal.Run    // nil unless the run is recorded
	source    string          // digest of the files; "" unless the plan is saved or recorded
	planKey   []byte          // the key of that digest
	recorded  bool            // the run is in the journal and ends with a summary
	restarter *restarter      // nil until the engine is made
	began     time.Time       // of the command; zero unless it is an apply
	urgent    bool            // an emergency shutdown, which takes no lease and writes no record to nodes
	// messages is the bus's sink for the notify blocks; nil if there is none.
	messages event.Sink
	problems runProblems
	// skipped are the nodes that were off during the run.
	skipped  []offline.Skipped
	warnings *warningLog     // nil unless it only plans
	reads    *checkout.Reads // nil unless a plan is saved to a file, or applied from one

	script       *runbooks.Script // nil for a runbook of steps
	scriptDigest string           // of a file that the site does not declare
	past         *event.History   // nil unless the run is resumed
	plannedAt    time.Time        // as the script's preview saw it
	approvedPlan *shownChanges    // nil unless the script has had a preview

	// guestIdentities has the guests that this process has read.
	guestIdentities guestIdentities

	// upgrade is the run that a rollback rolls back; nil if that is not known.
	upgrade *journal.Record
}

// connect prepares the connections of the run.
func (s *session) connect(ctx context.Context) (err error) {
	s.req.Scripted = s.script != nil && s.script.Code != nil
	s.net, err = s.c.Connect(ctx, s.doc, s.req, s.warn)
	if net, ok := s.net.(interface {
		Follow(*engine.Runbook) *engine.Runbook
	}); ok && s.book != nil {
		s.book = net.Follow(s.book)
	}
	return err
}

// planOnly makes an engine that changes and records nothing.
func (s *session) planOnly(signals *Interrupts) {
	s.warnings = &warningLog{hosts: map[string][]string{}}
	bus := event.NewBus(event.BusConfig{
		Now: s.c.Now, Redact: s.c.Secrets.Redact, LastWarnings: s.lastWarnings,
		Sinks: []event.Sink{s.c.View.Report(nil), s.warnings},
	})
	s.startEngine(engine.Config{Command: "plan", Dial: s.net.Dial}, bus, signals)
}

// begin creates a new run in the journal, and its engine.
func (s *session) begin(m journal.Meta, signals *Interrupts) (*journal.Run, error) {
	store, err := s.c.Store()
	if err != nil {
		return nil, err
	}
	m.Generation = records.NextGeneration(m)
	run, err := s.c.createRun(store, m)
	if err != nil {
		return nil, stateError(err)
	}
	if err := s.startRecordedEngine(run, nil, engine.Config{Command: m.Command}, signals); err != nil {
		return nil, errors.Join(err, run.Close())
	}
	return run, nil
}

// createRun only warns of an invalid archive limit, since the new run does not depend on the archive.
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

// startRecordedEngine creates the engine for a run that has a journal, takes leases and can be resumed.
func (s *session) startRecordedEngine(run *journal.Run, past *event.History, cfg engine.Config, signals *Interrupts) error {
	c := s.c
	if err := s.digestSources(); err != nil {
		return stateError(err)
	}
	if s.req.Saved.portable() { // its digest may have another key; checkCheckout compares the sources instead
		s.source = s.req.Saved.plan.Source
	}
	s.recorded, s.run = true, run
	s.past = past
	s.mirror = s.mirrorTo(run)
	sinks := s.openRunSinks(run, past)
	bus := event.NewBus(event.BusConfig{
		Run: run.ID(), Now: c.Now, Redact: c.Secrets.Redact, RedactCommand: c.Secrets.RedactCommand, Sinks: sinks, LastWarnings: s.lastWarnings,
	})
	cfg.RunID, cfg.Past, cfg.Keep = run.ID(), past, run.Keep
	cfg.Outputs = run
	cfg.Edited = s.edited
	cfg.OnDoubt = s.req.OnDoubt
	cfg.Replay = s.replays
	cfg.Consent, cfg.Review = s.newApprovalWaiter(run), s.reviewLatePlan
	cfg.Pending = s.pendingUndosOfOtherRuns(run)
	keeper := &custody{s: s, run: run, leases: lease.New(lease.Config{Yield: emergencyStopFile(s.book)})}
	cfg.Locker, cfg.Dial, cfg.Gone = keeper, keeper.dial, c.Gone
	cfg.Began, cfg.Urgent = s.began, s.urgent
	if s.urgent {
		cfg.Locker, cfg.Dial = nil, s.dialUrgently
	}
	cfg.Redial, _ = s.net.(engine.Redialer)
	if cfg.Redial != nil && past != nil { // a resumed run may have moved hosts to new addresses
		for host, address := range past.Addresses {
			cfg.Redial.Reconnect(host, address)
		}
	}
	cfg.Owner = engine.Owner{Run: run.ID(), Controller: c.Owner, PID: os.Getpid(), Runbook: s.book.Name, Since: c.Now()}
	cfg.Owner.Holder, cfg.Owner.Generation = run.Meta().Holder, records.NextGeneration(run.Meta())
	s.startEngine(cfg, bus, signals)
	return nil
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
	s.problems = runProblems{runbook: s.book.Name, hidden: map[string]module.Reading{}}
	sinks = append(sinks, c.View.Report(run), &s.problems)
	if s.messages = s.notifier(run, past); s.messages != nil {
		sinks = append(sinks, s.messages)
	}
	return sinks
}

// pendingUndosOfOtherRuns returns the temporary changes that other runs have left on the cluster. A task that reverts
// such a change permanently also clears its undo. Runs that share no file with this run are ignored, because their
// host names may mean other machines.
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

// startEngine makes the engine. Sinks come from the caller since only recorded runs have a journal.
func (s *session) startEngine(cfg engine.Config, bus *event.Bus, signals *Interrupts) {
	s.trackConnections(&cfg)
	cfg.SiteTasks = s.siteTasks()
	s.bus = bus
	s.signals = signals
	s.setEngineServices(&cfg)
	s.setEngineOptions(&cfg)
	s.engine = engine.New(cfg)
	if cfg.Rehearsal { // it has no notifier
		for _, n := range s.doc.Notifies {
			s.engine.LeaveOut("", fmt.Sprintf("the run's messages to notify %q", n.Name))
		}
	}
}

// trackConnections wraps cfg.Dial so that each connection is stored in s.dialed and, unless s.uncached is set, caches
// its package queries.
func (s *session) trackConnections(cfg *engine.Config) {
	dial, dialed := cfg.Dial, &sync.Map{}
	s.dialed = dialed
	cfg.Dial = func(ctx context.Context, h inventory.Host) (transport.Conn, error) {
		conn, err := dial(ctx, h)
		if err != nil {
			return nil, err
		}
		dialed.Store(h.Name, conn)
		if s.uncached {
			return conn, nil
		}
		return packages.Memoize(h.Name, conn), nil
	}
}

// setEngineServices gives the engine the event bus, the signals, and the functions through which it uses the
// controller.
func (s *session) setEngineServices(cfg *engine.Config) {
	cfg.Bus = s.bus
	cfg.Interrupts = s.signals.C
	cfg.Shutdown = s.signals.shutdown
	cfg.Source = s.source
	cfg.PlanKey = s.planKey
	cfg.DueHooks = sync.OnceValue(s.pendingAfterHooks)
	cfg.NodeStates = s.readNodeStates
	cfg.Declaring = s.loadUndoRunbook
	cfg.RecordedHere = s.c.recordedHere
	cfg.OutputsOfRun = s.c.outputsOfRun
	s.restarter = &restarter{s: s}
	cfg.Secrets = s.c.Secrets
	cfg.Restarter = s.restarter
	cfg.HostKeys, _ = s.net.(engine.HostKeys)
	if net, ok := s.net.(interface{ LoggedInByKey(host string) bool }); ok {
		cfg.LoggedInByKey = net.LoggedInByKey
	}
	cfg.FindOffline = presence.FindOffline
	cfg.Facts = engine.Facts{Probes: []transport.Command{pve.FactsProbe()}, Gather: pve.Facts}
	cfg.Clock = s.c.Clock
	cfg.Detach = s.c.Jobs.Run
	cfg.AtWork = s.c.Jobs.AtWork
}

// setEngineOptions passes the options of the request on to the engine.
func (s *session) setEngineOptions(cfg *engine.Config) {
	cfg.Rehearsal = s.req.Rehearsal
	cfg.BeginBy = s.req.BeginBy
	cfg.Accepted = s.acceptances()
	cfg.Invocation = s.describeInvocation(cfg.Command)
	cfg.Tested = s.req.Tested
	if s.req.Saved != nil {
		cfg.Saved = s.req.Saved.plan
	}
	cfg.FinishBegun = s.req.unattended()
	cfg.Limit = s.req.Limit
	cfg.Tags = s.req.Tags
	cfg.SkipTags = s.req.SkipTags
	cfg.Parallelism = s.req.Parallelism
	if s.blocksItsCaller() {
		cfg.Approve = refusePrompt
	}
	cfg.Unreviewed = s.req.approvesAnyPlan()
}

// lastWarnings are what the network has to say about a whole run.
func (s *session) lastWarnings(ctx context.Context, status event.Status) []string {
	if net, ok := s.net.(interface {
		LastWarnings(ctx context.Context, status event.Status) []string
	}); ok {
		return net.LastWarnings(ctx, status)
	}
	return nil
}

// warn shows a warning that concerns no particular host.
func (s *session) warn(text string) {
	if s.bus != nil {
		_ = s.bus.Emit(context.Background(), "", "", event.Warning{Text: text})
		return
	}
	s.c.View.Warn(text)
}

// Close ends the run: the engine's connections, the report, and a lab that was made for it.
func (s *session) Close() error {
	var err error
	if s.mirror != nil {
		err = s.mirror.Close()
	}
	if s.engine != nil {
		err = errors.Join(err, s.engine.Close())
	}
	// A run is handed over when this machine shuts down. The shutdown waits only until the bus has closed the journal,
	// and then takes the network down, so the messages must be sent before that.
	if s.messages != nil && s.run.History().HandedOver != nil {
		err = errors.Join(err, s.messages.Close())
	}
	if s.bus != nil {
		err = errors.Join(err, s.bus.Close())
	}
	if s.net != nil {
		s.afterRun()
		err = errors.Join(err, s.net.Close())
	}
	return err
}

// closeSession ends a session and keeps the first error. The exit code of a recorded run describes the hosts, so a lost log is only a warning.
func closeSession(s *session, err error) error {
	if s.restarter.finish() {
		err = Exit(engine.ExitRestarting)
		defer s.c.View.Info(fmt.Sprintf("To follow the run after this machine has rebooted: pxrun runs follow %s%s", s.run.ID(), s.c.Hint(s.req)))
	}
	if s.run != nil {
		s.run.SetExit(ExitCode(err))
	}
	closeErr := s.Close()
	switch {
	case closeErr == nil:
	case err == nil && s.onlyOutput(): // the only result may be lost
		return closeErr
	case s.recorded:
		s.c.View.Warn(closeErr.Error())
	}
	return err
}

// onlyOutput reports whether the output is all that the session produced: a plan, or a script that changed nothing.
func (s *session) onlyOutput() bool {
	return s.run == nil || (s.req.Script.File != "" && s.run.History().Changes == 0)
}

// siteTasks returns the tasks that the site declares. It returns nil for a script, whose tasks are known only at run
// time.
func (s *session) siteTasks() rights.Site {
	if s.script != nil || s.book == nil {
		return nil
	}
	return s.doc.Tasks(s.book.Name)
}

// mirrorTo makes the mirror that keeps the run's record on nodes.
func (s *session) mirrorTo(run *journal.Run) *records.Mirror {
	return records.NewMirror(records.Config{
		Run: run, Site: s.doc.Site, Connect: s.net.Conn, Warn: s.warn,
		Export:     func(m journal.Meta) journal.Meta { return exportMeta(m, s.c.Secrets.Redact) },
		Disruptive: func(c module.Change) bool { return c.Action == module.Reboot || cluster.Reforms(c) },
	})
}
