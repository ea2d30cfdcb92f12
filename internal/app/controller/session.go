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
	"github.com/pxrun/pxrun/internal/app/controller/records"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/plan/checkout"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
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

// A run needs more than a plan does: a journal, a copy of it on the nodes, the lease and notifications. A new run sets these up
// in begin. A resume has its journal already, and enters at startRecordedEngine.

// session holds everything that one command needs for one runbook: the loaded site, the connections, and the engine
// with its event sinks. Controller.prepare creates it, and connect adds the network. Then startPlanEngine starts an engine for
// a plan, or begin starts one for a run with a journal. closeSession ends the session.
type session struct {
	// What to run. These fields are set when the site is loaded.
	c    *Controller
	req  Request
	doc  *runbooks.Document
	book *engine.Runbook
	// limitPatterns are the words of --limit. req.Limit has the hosts that they select.
	limitPatterns []string

	// The connections and the engine. These fields are set by connect and startEngine.
	net       Network
	dialed    *sync.Map // the engine's connections (transport.Conn), by host
	bus       *event.Bus
	engine    *engine.Engine
	signals   *Interrupts
	restarter *restarter // lets the run reboot the machine that pxrun runs on

	// Only for a run, which has a journal, unlike a mere plan.
	hasJournal      bool // whether this is such a run
	run             *journal.Run
	mirror          *records.Mirror // copies the journal to nodes
	detacher        *detacher       // moves the run into the background; nil in the foreground
	publishWait     func(string)    // set only during waitVisibly
	messages        event.Sink      // sends the notifications; nil if the site has none
	outcome         runOutcome
	began           time.Time         // when `pxrun apply` started; zero for other commands
	skipped         []offline.Skipped // the nodes that were off during the run
	guestIdentities guestIdentities   // lets a resume detect guests that were replaced

	// For detecting edits of the site after a plan was saved or recorded.
	siteDigest string
	planKey    []byte          // the key of that digest
	reads      *checkout.Reads // the files that were read; nil unless a plan file is written or applied

	// Only for a resume.
	past         *event.History // what the earlier processes of the run have done
	edited       bool           // the files, variables or arguments have changed since
	followsCrash bool           // the resume directly follows a crash
	scriptReview replay.Review  // which earlier calls of a script are skipped or repeated
	answer       *resume.Answer // if set, the attempt only plans this answer to a question
	postponed    []string       // the hosts that resume --limit leaves out
	// booted is engine.Config.Booted.
	booted map[string]string

	// Only for a Lua script.
	script       *runbooks.Script
	scriptDigest string     // of a script file that is not part of the site
	plannedAt    time.Time  // the time that the script saw in its preview
	approvedPlan *checklist // the changes of that preview; nil without one

	// Each of these serves one kind of command.
	warnings          *warningLog     // a plan: its warnings
	comparedRunbooks  []string        // a drift check: the runbooks that it compares
	uncached          bool            // a diagnosis: package queries bypass the cache
	urgent            bool            // an emergency shutdown: it takes no lease and writes no record to nodes
	runsToRevert      []journal.Meta  // a release: the runs whose temporary changes it reverts
	upgradeToRollBack *journal.Record // a rollback: the run that it reverses, if that is known
}

// connect prepares the connections of the run.
func (s *session) connect(ctx context.Context) (err error) {
	s.req.Scripted = s.script != nil && s.script.Code != nil
	s.net, err = s.c.Connect(ctx, s.doc, s.req, s.warn)
	s.setRunbook(s.book)
	return err
}

// setRunbook chooses the runbook of a connected session. The network of a lab substitutes its own copy.
func (s *session) setRunbook(book *engine.Runbook) {
	s.book = book
	if net, ok := s.net.(interface {
		Follow(*engine.Runbook) *engine.Runbook
	}); ok && book != nil {
		s.book = net.Follow(book)
	}
}

// startPlanEngine makes an engine that changes and records nothing.
func (s *session) startPlanEngine(signals *Interrupts) {
	s.warnings = &warningLog{hosts: map[string][]string{}}
	bus := event.NewBus(event.BusConfig{
		Now: s.c.Now, Redact: s.c.Secrets.Redact, LastWarnings: s.lastWarnings,
		Sinks: []event.Sink{s.c.View.Report(nil), s.warnings},
	})
	s.startEngine(engine.Config{Command: "plan", Dial: s.net.Dial}, bus, signals)
}

// startEngine completes cfg with the settings that plans and runs share, and creates the engine.
func (s *session) startEngine(cfg engine.Config, bus *event.Bus, signals *Interrupts) {
	s.trackConnections(&cfg)
	cfg.SiteTasks = s.siteTasks()
	cfg.BuildGates = s.doc.BuildGates
	s.bus = bus
	s.signals = signals
	s.setEngineServices(&cfg)
	s.setEngineOptions(&cfg)
	s.engine = engine.New(cfg)
	if cfg.Rehearsal { // a rehearsal sends no notifications, and lists them in its summary as left out
		for _, n := range s.doc.Notifies {
			s.engine.LeaveOut("", fmt.Sprintf("the run's messages to notify %q", n.Name))
		}
	}
}

// lastWarnings returns the warnings that the network, such as that of a lab, adds at the end of a run.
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

// closeSession closes a session whose work has ended with err, and returns the command's error. A failure to close, such as
// output that cannot be written, fails the command only if the output was its only result. Otherwise the exit code must
// describe the hosts.
func closeSession(s *session, err error) error {
	if awaitsReboot := s.restarter.finish(); awaitsReboot {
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
	case s.hasJournal:
		s.c.View.Warn(closeErr.Error())
	}
	return err
}

// onlyOutput reports whether the output is all that the session produced: a plan, or a script that changed nothing.
func (s *session) onlyOutput() bool {
	return s.run == nil || (s.req.Script.File != "" && s.run.History().Changes == 0)
}

// setEngineServices gives the engine the event bus, the signals, and the functions through which it uses the
// controller.
func (s *session) setEngineServices(cfg *engine.Config) {
	cfg.Bus = s.bus
	cfg.Interrupts = s.signals.C
	cfg.Shutdown = s.signals.shutdown
	cfg.Source = s.siteDigest // reveals edits after a plan
	cfg.PlanKey = s.planKey   // the secret key of that digest
	cfg.DueHooks = sync.OnceValue(s.pendingAfterHooks)
	cfg.NodeStates = s.readNodeStates
	cfg.Declaring = s.loadUndoRunbook // finds the runbook that declares another run's undo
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
	cfg.PollPause = s.c.PollPause
	cfg.Detach = s.c.Jobs.Run    // runs a background job on a host
	cfg.AtWork = s.c.Jobs.AtWork // lists the background jobs that are still running
}

// setEngineOptions passes the options of the request on to the engine.
func (s *session) setEngineOptions(cfg *engine.Config) {
	cfg.Rehearsal = s.req.Rehearsal
	cfg.Simulated = s.req.Lab || s.c.InTest
	cfg.BeginBy = s.req.BeginBy
	cfg.Accepted = s.acceptances()
	cfg.Invocation = s.describeInvocation(cfg.Command)
	cfg.Tested = s.req.Tested
	cfg.OtherClusters = s.req.otherClusters
	if s.req.Saved != nil {
		cfg.Saved = s.req.Saved.plan
	}
	cfg.FinishBegun = s.req.unattended() // an automatic resume finishes the interrupted hosts even after the time window
	cfg.Limit = s.req.Limit
	cfg.Tags = s.req.Tags
	cfg.SkipTags = s.req.SkipTags
	cfg.Parallelism = s.req.Parallelism
	if s.promptWouldBlockProgram() {
		cfg.Approve = refusePrompt // a CI job should fail, rather than wait for an answer that nobody gives
	}
	cfg.Unreviewed = s.req.approvesAnyPlan() // nobody reads the plan before it is applied
	cfg.Unattended = s.req.unattended()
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

// siteTasks returns the tasks that the site declares. A script is bound by them like any other runbook.
func (s *session) siteTasks() rights.Site {
	if s.book == nil {
		return nil
	}
	return s.doc.Tasks(s.book.Name)
}

// begin creates a new run in the journal, and its engine.
func (s *session) begin(ctx context.Context, m journal.Meta, signals *Interrupts) (*journal.Run, error) {
	store, err := s.c.Store()
	if err != nil {
		return nil, err
	}
	m.Generation = records.NextGeneration(m) // numbers the processes that write the run's record
	run, err := s.c.createRun(store, m)
	if err != nil {
		return nil, stateError(err)
	}
	if err := s.startRecordedEngine(ctx, run, nil, engine.Config{Command: m.Command}, signals); err != nil {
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
func (s *session) startRecordedEngine(ctx context.Context, run *journal.Run, past *event.History, cfg engine.Config, signals *Interrupts) error {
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
	guests := s.newGuestResult(run.ID(), past != nil)
	sinks := append(s.openRunSinks(run, past), guests)
	bus := event.NewBus(event.BusConfig{
		Run: run.ID(), Now: c.Now, Redact: c.Secrets.Redact, RedactCommand: c.Secrets.RedactCommand,
		Sinks: sinks, LastWarnings: s.lastWarnings, CompleteEnd: guests.completeEnd,
	})
	cfg.RunID = run.ID()
	cfg.CloseGuests = guests.closeGuests
	cfg.Keep, cfg.Outputs = run.Keep, run  // where the engine stores data beside the events
	cfg.Consent = s.newApprovalWaiter(run) // waits for approvals during the run
	cfg.Review = s.reviewLatePlan          // approves the plans that are made during the run
	cfg.Pending = s.pendingUndosOfOtherRuns(run)
	cfg.ClosedGates = s.closedGatesReader(ctx)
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
	cfg.ChangeLocker = keeper.leases // the run's record does not belong on a cluster that a change only locks
	if s.urgent {                    // an emergency shutdown cannot wait for a lease
		cfg.Locker, cfg.ChangeLocker, cfg.Dial = nil, nil, s.dialUrgently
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
