package controller

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/records"
	"github.com/pxrun/pxrun/internal/plan/checkout"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/replay"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/runbooks"
)

// session holds everything that one command needs for one runbook: the loaded site, the connections, and the engine
// with its event sinks. Controller.prepare creates it, and connect adds the network. Then startPlanEngine starts an engine for
// a plan, or begin starts one for a run with a journal. closeSession ends the session.
type session struct {
	// What to run. These fields are set when the site is loaded.
	c    *Controller
	req  Request
	doc  *runbooks.Document
	book *engine.Runbook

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
	mirror          *records.Mirror   // copies the journal to nodes
	detacher        *detacher         // moves the run into the background; nil in the foreground
	messages        event.Sink        // sends the notifications; nil if the site has none
	outcome         runOutcome        // collects the problems that the run's events report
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
	// The network of a lab substitutes its own copy of the runbook.
	if net, ok := s.net.(interface {
		Follow(*engine.Runbook) *engine.Runbook
	}); ok && s.book != nil {
		s.book = net.Follow(s.book)
	}
	return err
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
