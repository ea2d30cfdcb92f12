package controller

import (
	"context"
	"sync"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/presence"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// This file fills in the parts of engine.Config that are the same for a plan and a run. session.startEngine calls these
// functions, and engine.Config documents each field.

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
	cfg.Detach = s.c.Jobs.Run    // runs a background job on a host
	cfg.AtWork = s.c.Jobs.AtWork // lists the background jobs that are still running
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
