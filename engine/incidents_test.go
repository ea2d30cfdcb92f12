package engine_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/require"
)

// watcher has an incident from its n-th look on. The plan's look is the first.
type watcher struct {
	from, looks int
	finish      []string
	suspects    map[string]string
	remaining   error

	beforeChange func(context.Context, module.Target) error // replaces the look before a change; may be nil
}

func (w *watcher) look() error {
	w.looks++
	if w.looks < w.from {
		return nil
	}
	return module.Refusals{{Gate: "an incident"}}
}

type watchedRoller struct {
	module.Roller
	watcher *watcher
}

func (r watchedRoller) Watch(module.Target, []any) module.Watch { return r.watcher }

func (w *watcher) EndangersGuests(context.Context, module.Target, string) bool { return false }

func (*watcher) KnowsHazardOn(string) bool                                 { return false }
func (w *watcher) Suspects() map[string]string                             { return w.suspects }
func (w *watcher) Remaining(context.Context, module.Target) error          { return w.remaining }
func (w *watcher) Unfinished() bool                                        { return true }
func (w *watcher) Plan(context.Context, module.Target) error               { return w.look() }
func (w *watcher) Poll(context.Context, module.Target) error               { return w.look() }
func (w *watcher) End(context.Context, module.Target, module.Ending) error { return w.look() }
func (w *watcher) BeforeHost(context.Context, module.Target) ([]string, error) {
	return w.finish, w.look()
}

func (w *watcher) BeforeChange(ctx context.Context, t module.Target, _ string) error {
	if w.beforeChange != nil {
		return w.beforeChange(ctx, t)
	}
	if len(w.finish) > 0 {
		return nil
	}
	return w.look()
}

func TestNoHostIsWorkedOnAfterAnIncident(t *testing.T) {
	const first = "h01 out=1, h01 work=1, h01 out="
	for name, c := range map[string]struct {
		watcher watcher
		idle    bool
		did     string
	}{
		"in the plan":            {watcher: watcher{from: 1}},
		"before the second turn": {watcher: watcher{from: 4}, did: first},
		"after the second drain": {watcher: watcher{from: 5}, did: first + ", h00 out=1"},
		"after the last turn":    {watcher: watcher{from: 6}, did: first + ", h00 out=1, h00 work=1, h00 out="},
		"with a host to finish":  {watcher: watcher{from: 2, finish: []string{"h01"}}, did: first},
		"with nothing to do":     {watcher: watcher{from: 2}, idle: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newTurns(2)
				for _, m := range f.machines {
					if c.idle {
						m.put("work", "1")
					}
				}
				b := f.upgrade(backwards, nil)
				drain := b.Steps[0].(*engine.Task)
				drain.Module = watchedRoller{drain.Module.(module.Roller), &c.watcher}
				_, err := f.engine(t).apply(t, f.runbook(b))
				require.Error(t, err)
				require.Equal(t, c.did, strings.Join(f.turns(), ", "))
			})
		})
	}
}

func TestARunStopsWatchingWhenItLosesItsLease(t *testing.T) {
	for name, c := range map[string]struct{ lostAfter, looks int }{
		"before the check": {lostAfter: 0, looks: 0},
		"during the check": {lostAfter: 1, looks: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newTurns(1)
				lease := &losingLease{lost: make(chan struct{})}
				lease.isTaken = func() bool { return c.lostAfter == 0 && len(f.turns()) > 0 }
				looks := 0
				waitForFault := func(ctx context.Context, target module.Target) error {
					for range 5 {
						if looks == c.lostAfter {
							close(lease.lost)
							synctest.Wait()
						}
						looks++
						target.Record("", module.Alert{Names: []string{"unread:h00"}, MayPass: true})
						if err := target.Sleep(ctx, time.Minute); err != nil {
							return err
						}
					}
					return nil
				}
				b := f.upgrade(backwards, nil)
				drain := b.Steps[0].(*engine.Task)
				drain.Module = watchedRoller{drain.Module.(module.Roller), &watcher{from: 99, beforeChange: waitForFault}}
				g := f.engine(t, func(c *engine.Config) { c.Locker = lease })
				_, err := g.apply(t, f.runbook(b))
				require.ErrorIs(t, err, errTakenOver)
				require.Equal(t, c.looks, looks)
				require.Len(t, bodies[module.Alert](g.rec), c.lostAfter)
				require.Equal(t, []string{"h00 out=1"}, f.turns())
			})
		})
	}
}

// A restart that ended at its pause would leave the guest stopped.
func TestAChangeOutlastsItsPausesWhenTheLeaseIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lease := &losingLease{lost: make(chan struct{}), isTaken: func() bool { return false }}
		finished := false
		restart := func(ctx context.Context, target module.Target) error {
			close(lease.lost)
			synctest.Wait()
			err := target.Sleep(ctx, time.Second)
			finished = err == nil
			return err
		}
		m := module.Define(module.Spec{Name: "restart", Summary: "pauses"}, module.Funcs[kv, kvOut]{
			Plan: func(context.Context, module.Target, kv) ([]module.Change, error) {
				return []module.Change{{ID: "restart", Action: module.Run, Imperative: true, Apply: restart}}, nil
			},
		})
		w := newWorld("a")
		book := w.runbook(task("one", kv{}, func(t *engine.Task) { t.Module = m }), task("two", kv{Key: "y", Value: "1"}))
		_, err := w.engine(t, func(c *engine.Config) { c.Locker = lease }).apply(t, book)
		require.ErrorIs(t, err, errTakenOver)
		require.True(t, finished)
	})
}

var errTakenOver = errors.New("taken over")

// losingLease fails its renewal when lost is closed, and its confirmation when isTaken says so.
type losingLease struct {
	lost    chan struct{}
	isTaken func() bool
}

func (l *losingLease) Acquire(context.Context, engine.Owner, *inventory.Cluster, []inventory.Host, engine.Connect) (engine.Lease, error) {
	return l, nil
}

func (l *losingLease) Release(context.Context) error { return nil }

func (l *losingLease) Keep(ctx context.Context) error {
	select {
	case <-l.lost:
		return &engine.LostLeaseError{Cause: errTakenOver}
	case <-ctx.Done():
		return nil
	}
}

func (l *losingLease) Confirm(context.Context, string) error {
	if l.isTaken() {
		return &engine.LostLeaseError{Cause: errTakenOver}
	}
	return nil
}

func TestAnIncidentEndsASoak(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newTurns(2)
		b := f.upgrade(backwards, nil)
		b.Soak = 24 * time.Hour
		drain := b.Steps[0].(*engine.Task)
		drain.Module = watchedRoller{drain.Module.(module.Roller), &watcher{from: 5}} // the second poll
		began := time.Now()
		g := f.engine(t)
		_, err := g.apply(t, f.runbook(b))
		require.Equal(t, "an incident ended its soak", bodies[event.NodeDone](g.rec)[0].Reason)
		require.ErrorContains(t, err, "an incident")
		require.WithinRange(t, time.Now(), began.Add(time.Minute), began.Add(2*time.Minute))
		require.NotContains(t, f.turns(), "h00 out=1")
	})
}

func TestTheLastHostOfAWatchedBlockHasASoak(t *testing.T) {
	const never = 1e6
	for name, c := range map[string]struct {
		incidentFrom int
		stopAfter    time.Duration
		takes        time.Duration
	}{
		"it passes":              {incidentFrom: never, takes: time.Hour},
		"it outlasts the window": {incidentFrom: never, stopAfter: 30 * time.Minute, takes: time.Hour},
		"an incident ends it":    {incidentFrom: 5, takes: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newTurns(1)
				b := f.upgrade(backwards, nil)
				b.Soak, b.StopAfter = time.Hour, c.stopAfter
				drain := b.Steps[0].(*engine.Task)
				drain.Module = watchedRoller{drain.Module.(module.Roller), &watcher{from: c.incidentFrom}}
				began := time.Now()
				_, err := f.engine(t).apply(t, f.runbook(b))
				require.Equal(t, c.incidentFrom == never, err == nil, err)
				require.InDelta(t, c.takes.Minutes(), time.Since(began).Minutes(), 1)
			})
		})
	}
}

func TestAHostThatIsOccupiedAgainIsDrainedAgain(t *testing.T) {
	for name, c := range map[string]struct {
		refusals, drains       int
		occupied, passed, done bool
	}{
		"once":                       {refusals: 1, occupied: true, drains: 2, done: true},
		"without end":                {refusals: 99, occupied: true, drains: 4},
		"refused for another reason": {refusals: 1, drains: 1},
		"the guest has left again":   {refusals: 1, passed: true, drains: 1, done: true},
		"guests come and go":         {refusals: 99, passed: true, drains: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newTurns(1)
				b := f.upgrade(backwards, nil)
				apply := func(context.Context, module.Target) error {
					if c.refusals == 0 {
						return nil
					}
					c.refusals--
					if c.occupied {
						f.machines["h00"].put("out", "")
					}
					return module.Untouched(&module.NeedsDrainError{Cause: module.Refusals{{Gate: "empty"}}, EmptyAgain: c.passed})
				}
				b.Steps[1].(*engine.Task).Module = module.Define(module.Spec{Name: "work", Summary: "work"}, module.Funcs[kv, kvOut]{
					Plan: func(context.Context, module.Target, kv) ([]module.Change, error) {
						return []module.Change{{ID: "work", Host: "h00", Summary: "work", Imperative: true, Apply: apply}}, nil
					},
				})
				_, err := f.engine(t).apply(t, f.runbook(b))
				require.Equal(t, c.done, err == nil, err)
				require.Equal(t, c.drains, strings.Count(strings.Join(f.turns(), " "), "out=1"))
			})
		})
	}
}

func TestAnIdleHostThatCannotBeReleasedFailsTheRun(t *testing.T) {
	for cause, release := range map[string]kv{"no ceph": {Key: "out", Gate: "ceph"}, "out of cheese": {Key: "out", Crash: true}} {
		synctest.Test(t, func(t *testing.T) {
			f := newTurns(1)
			f.machines["h00"].put("work", "1")
			b := f.upgrade(nil, nil)
			b.Steps[2] = task("release", release, func(t *engine.Task) { t.Module = servingKV })
			_, err := f.engine(t).apply(t, f.runbook(b))
			require.Error(t, err, cause)
		})
	}
}
