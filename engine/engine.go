package engine

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// Engine plans one runbook and performs the plan. It is for one run: make a new one for the next. Plan comes first,
// then Apply or Abandon, then Close.
type Engine struct {
	cfg   Config
	links *links
	forks chan struct{} // one token for each host that is worked on
	saved approved      // of Config.Saved

	censuses     censusLog
	guests       guestKeepers
	verdict      guestVerdict
	failedStarts failedStarts
	rollbacks    rollbackLog
	packages     packagePins
	outside      outsideLog
	accepted     acceptedLog
	unpatched    unpatchedLog

	asking chan struct{} // one question at a time: see attend

	questions atomic.Int32 // approvals asked for
	book      *book        // what Plan made of the runbook
	opened    bool         // RunStarted was told
	ended     bool         // RunDone was told
	early     atomic.Bool  // an interrupt came while planning
	cancelled atomic.Bool  // a person has interrupted the run

	restarting atomic.Pointer[string] // see restartingMachine

	finishedHooks sync.Map // of event.Owed: the hooks that ran outside a turn, by their first task

	leftRunning sync.Map // has the hosts on which a sheltered command may have gone on
	// lostCommands has a *transport.LostError for each host on which a command of the user has lost its connection.
	lostCommands sync.Map

	termsMu sync.Mutex
	terms   event.Terms // see earlierTerms
}

// New makes an engine. It connects to nothing yet.
func New(cfg Config) *Engine {
	cfg = cfg.withDefaults()
	e := &Engine{cfg: cfg, forks: make(chan struct{}, cfg.Parallelism), asking: make(chan struct{}, 1)}
	e.guests.byCluster = map[string]asfound.Keeper{}
	if cfg.Saved != nil {
		e.saved = approve(cfg.Saved)
	}
	if cfg.Past != nil {
		e.terms, e.rollbacks.history = cfg.Past.Terms.Clone(), cfg.Past.Rollback
		e.questions.Store(int32(e.terms.Questions))
	}
	e.links = &links{e: e, byHost: map[string]*link{}, dials: make(chan struct{}, cfg.Dials)}
	return e
}

// Close gives back all connections. Call it when no Plan or Apply runs.
func (e *Engine) Close() error { return e.links.close() }

// Inherit replaces Config.Pending. Call it between Plan and Apply.
func (e *Engine) Inherit(pending []event.Pending) { e.cfg.Pending = pending }

// Abandon ends a run whose plan the user did not want.
func (e *Engine) Abandon(ctx context.Context, reason string) event.Summary {
	var s event.Summary
	if e.book != nil {
		for _, n := range e.book.nodes {
			s.Steps = append(s.Steps, event.StepSummary{
				Step: n.task.Path, Module: n.spec.Name, Status: event.NotRun, Reason: reason, Hosts: []event.HostSummary{},
			})
		}
	}
	_ = e.end(ctx, event.RunDone{Status: event.Cancelled, Summary: s, Reason: reason}) // nothing was done that would have to be on disk
	return s
}

// end tells that the run is over, once.
func (e *Engine) end(ctx context.Context, done event.RunDone) error {
	if !e.opened || e.ended {
		return nil
	}
	e.ended = true
	if e.isHandingOver() && done.Status == event.Cancelled {
		return e.emitHandedOver(ctx)
	}
	done.Summary.Accepted = e.accepted.list()
	e.addNodeStates(ctx, &done)
	if done.Status != event.Cancelled {
		e.warnOfUnmatched(ctx)
	}
	if err := e.cfg.Bus.Emit(ctx, "", "", done); err != nil {
		return &UnrecordedError{err}
	}
	return nil
}

// open reads the runbook's shape once, for Plan and Apply alike.
func (e *Engine) open(ctx context.Context, rb *Runbook) (*book, diag.List) {
	if e.book != nil {
		return e.book, nil
	}
	e.rollbacks.upgrade = rb
	b, problems := e.readBook(cmp.Or(e.switchToRollback(), rb))
	if problems.HasErrors() {
		return nil, problems
	}
	e.book, b.findings = b, newFindings()
	if !e.opened {
		e.opened = true
		started := event.RunStarted{Command: e.cfg.Command, Runbook: rb.Name, Tasks: len(b.nodes), Hosts: b.hosts, Urgent: e.cfg.Urgent}
		started.Reserved = len(lists.Filter(b.nodes, func(n *node) bool { return n.task.LoopItem != nil }))
		if rb.Cluster != nil {
			started.Cluster = rb.Cluster.Name
		}
		e.tell(ctx, "", "", started)
		e.initPackagePins(ctx)
		last := e.rollbacks.read().Last
		if b.rb.rescue {
			last.State, last.Problem = rollbacks.Started, ""
			e.reportRollback(ctx, last)
		} else if last.State != "" { // the upgrade goes on
			e.reportRollback(ctx, rollbacks.Report{})
		}
	}
	return b, problems
}

// tell emits an event that nothing depends on.
func (e *Engine) tell(ctx context.Context, step, host string, body event.Body) {
	// The only errors are a journal's, and those matter where a change is announced: see run.announce.
	_ = e.cfg.Bus.Emit(ctx, step, host, body)
}

// fork waits for a free place among the hosts that are worked on at once.
func (e *Engine) fork(ctx context.Context) (release func(), err error) {
	select {
	case e.forks <- struct{}{}:
		return func() { <-e.forks }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// connect is what a Locker gets. Its commands leave the cached reads alone, but for those by which it takes the lease:
// ahead says what each host will read next, and that travels right behind them. So the reads of the first changes are
// made under the lease of their host and cost no exchange of their own. ahead is nil once the lease is held.
func (e *Engine) connect(site *inventory.Site, ahead *atomic.Pointer[func(host string) ([]command, int)]) Connect {
	return func(ctx context.Context, host string) (conn, error) {
		l, err := e.links.get(ctx, site, host)
		if err != nil {
			return nil, err
		}
		raw, reads := l.conns()
		if next := ahead.Load(); next != nil {
			probes, upTo := (*next)(host)
			return taking{conn: reads, k: l, probes: probes, upTo: upTo}, nil
		}
		return raw, nil
	}
}

// taking is the connection by which a lease is taken.
type taking struct {
	conn
	k      *link
	probes []command
	upTo   int // the task that the probes end with
}

// Run takes the reads along. Those of an earlier try are void.
func (t taking) Run(ctx context.Context, c command) (transport.Result, error) {
	t.k.follow(t.probes, t.upTo)
	t.k.mutating()
	return t.conn.Run(ctx, c)
}

// Close does nothing: the engine closes its connections itself.
func (t taking) Close() error { return nil }
