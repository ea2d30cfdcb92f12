package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/reasons"
)

// RejectedError is the answer no to a question of Config.Consent.
type RejectedError struct{ By string }

func (e *RejectedError) Error() string { return "rejected by " + e.By }

// ErrUnansweredInWindow ends a question that is still open at Config.BeginBy.
var ErrUnansweredInWindow = errors.New("no approval before the end of the schedule's window")

// WithinWindow limits the end of a question to Config.BeginBy.
func WithinWindow(until, beginBy time.Time) time.Time {
	if !beginBy.IsZero() && beginBy.Before(until) {
		return beginBy
	}
	return until
}

// Owe binds the run to what an earlier run has left owed: see event.Terms.Owed. Call it between Plan and Apply, or
// before Series.Do. Tasks between hosts that are owed are only in plans that are made afterwards.
func (e *Engine) Owe(ctx context.Context, owed event.Inherited) error {
	e.owe(owed.Terms)
	return e.cfg.Bus.Emit(ctx, "", "", owed)
}

func (e *Engine) owe(owed []event.Obligation) {
	e.termsMu.Lock()
	defer e.termsMu.Unlock()
	e.terms = e.terms.Clone() // earlierTerms has handed the old ones out
	e.terms.Add(event.Event{Body: event.Inherited{Terms: owed}})
}

// earlierTerms are what earlier processes, runs and blocks have left.
func (e *Engine) earlierTerms() event.Terms {
	e.termsMu.Lock()
	defer e.termsMu.Unlock()
	return e.terms
}

// record emits an event that bears on the terms of the block.
func (g *rolling) record(ctx context.Context, host string, body event.Body) {
	g.r.e.tell(ctx, "", host, body)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.terms.Add(event.Event{Time: g.r.e.cfg.Clock.Now(), Host: host, Body: body})
}

func (g *rolling) currentTerms() event.Terms {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.terms.Clone()
}

// decide says what is due before a host may begin; with "", what is due before one is chosen.
func (g *rolling) decide(host string, takes time.Duration) rollingDecision {
	return g.snapshot(host, takes).decide()
}

func (g *rolling) snapshot(host string, takes time.Duration) rollingSnapshot {
	cfg := g.r.e.cfg
	return rollingSnapshot{
		block: g.b, progress: g.currentTerms(), now: cfg.Clock.Now(), began: g.began, scheduleEnds: cfg.BeginBy, isTakeover: cfg.FinishBegun,
		notStarted: g.w.left, idle: g.unclosed, inProgress: g.w.away, candidate: host, estimate: takes,
		canaryTest:           canaryTestBefore(g.trials, host),
		soaksEndedByIncident: g.monitor.incident() != nil,
	}
}

// obey carries out a verdict other than proceed. Afterwards the cluster may have changed, and the block may have ended.
func (g *rolling) obey(ctx context.Context, v rollingDecision) {
	switch v.action {
	case finishIdleHost:
		g.unclosed = lists.Without(g.unclosed, v.host)
		g.publish()
		if end := g.turn(ctx, v.host, nil, module.Trial{}); !end.ok {
			g.w.done = lists.Without(g.w.done, v.host)
			g.ended(end)
		}
	case countFailure:
		g.unclosed, g.w.done = lists.Without(g.unclosed, v.host), lists.Without(g.w.done, v.host)
		g.w.down(v.host, v.host+" failed before the takeover")
	case awaitSoak:
		g.beginSoak(ctx, v.host, g.b.Soak)
		g.endSoak(ctx, v.host, g.b.Soak)
	case awaitWindow:
		g.awaitWindow(ctx, v.until)
	case askApproval:
		if err := g.ask(ctx, v.host, v.ask); errors.Is(err, ErrUnansweredInWindow) {
			g.w.postpone(fmt.Sprintf("%s was not started: %v, %s", v.host, err, formatDayAndTime(v.ask.Until)))
		} else if err != nil {
			g.w.refuse(fmt.Sprintf("%s was not started: %v", v.host, err))
		}
	case postponeRest:
		g.w.postpone(v.reason)
	case refuseRest:
		g.w.refuse(v.reason)
	case proceed:
	}
	g.collect()
}

// mustFinish reports whether a takeover has to finish one of the hosts. No window holds that back.
func (c Config) mustFinish(b *Rolling, hosts ...string) bool {
	return c.FinishBegun && c.Past != nil && slices.ContainsFunc(hosts, func(host string) bool {
		own := c.Past.Terms.Of(b.Name, host)
		return own.Open && own.Started
	})
}

// soakServed is how much of a host's soak has passed; open is false before its beginning and after its end.
func (g *rolling) soakServed(host string) (served time.Duration, open bool) {
	since := g.currentTerms().Of(g.b.Name, host).SoakSince
	if since.IsZero() {
		return 0, false
	}
	return min(max(g.r.e.cfg.Clock.Now().Sub(since), 0), g.b.Soak), true
}

// beginSoak begins the soak of a host, or takes up what an earlier process has left of it.
func (g *rolling) beginSoak(ctx context.Context, host string, length time.Duration) {
	if g.currentTerms().Of(g.b.Name, host).Soaked {
		return
	}
	served, _ := g.soakServed(host)
	g.record(ctx, host, event.Waiting{For: event.SoakOver, Code: reasons.Soak, Saw: "soaking", Duration: served, Limit: length})
}

// endSoak waits for the rest of a soak that has begun.
func (g *rolling) endSoak(ctx context.Context, host string, length time.Duration) {
	served, open := g.soakServed(host)
	if !open {
		return
	}
	clock := g.r.e.cfg.Clock
	began := clock.Now()
	waited := event.Waited{For: event.SoakOver, Code: reasons.Soak}
	if err := g.monitor.sleep(ctx, length-served); err != nil {
		waited.Error = err.Error()
	}
	waited.Duration = served + clock.Now().Sub(began)
	g.record(ctx, host, waited)
}

// awaitWindow waits for the block's hours, without the lease if that is safe.
func (g *rolling) awaitWindow(ctx context.Context, until time.Time) {
	r := g.r
	r.e.tell(ctx, "", "", event.Paused{Block: g.b.Name, Reason: "waiting for the window", Until: until})
	retake := g.releaseIdleLease()
	waiting, stop := r.untilStopped(ctx)
	defer stop()
	if err := r.e.cfg.Clock.Sleep(waiting, until.Sub(r.e.cfg.Clock.Now())); err != nil {
		g.w.halt(context.Cause(waiting).Error())
		return
	}
	if retake != nil {
		if err := g.reacquireLease(waiting, retake); err != nil {
			g.w.refuse("no host was started: " + err.Error())
			return
		}
		r.e.links.forget(everyHost)
		g.look(ctx, g.w.left) // another run may have done the work, or added some
	}
	g.began = r.e.cfg.Clock.Now() // stop_after is the time for work
	r.e.tell(ctx, "", "", event.Continued{Block: g.b.Name})
}

// ask waits until somebody lets the block go on.
func (g *rolling) ask(ctx context.Context, host string, q event.Paused) error {
	e := g.r.e
	if e.cfg.Consent == nil {
		return errors.New("approval is required, but this run cannot prompt for it")
	}
	waiting, stop := g.r.untilStopped(ctx)
	defer stop()
	expired := errors.New("no approval within " + humanize.Span(g.b.pauseLimit()))
	if q.Until.Equal(e.cfg.BeginBy) {
		expired = ErrUnansweredInWindow
	}
	waiting, cancel := context.WithTimeoutCause(waiting, q.Until.Sub(e.cfg.Clock.Now()), expired)
	defer cancel()
	select { // a task of another host may have a question open
	case e.asking <- struct{}{}:
		defer func() { <-e.asking }()
	case <-waiting.Done():
		return context.Cause(waiting)
	}
	return e.ask(waiting, PausePoint{Host: host}, q, func(body event.Body) { g.record(ctx, host, body) })
}

// ask puts a question to Config.Consent, and records it and its answer. A question that is asked again keeps its number, so an
// answer that was given to an earlier process counts.
func (e *Engine) ask(ctx context.Context, point PausePoint, q event.Paused, record func(event.Body)) error {
	if q.Answer = "pxrun approve " + e.cfg.RunID; !q.Again {
		q.Number = int(e.questions.Add(1))
	}
	record(q)
	point.Block = q.Block
	point.Number = q.Number
	point.Handover = q.Handover
	point.Releases = q.Releases
	point.Again = q.Again
	by, err := e.cfg.Consent(ctx, point)
	if rejected, ok := errors.AsType[*RejectedError](err); ok {
		record(event.Rejected{Block: q.Block, By: rejected.By})
		return err
	}
	if err != nil {
		return cause(ctx, err)
	}
	record(event.Continued{Block: q.Block, By: by})
	return nil
}
