package engine_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/stretchr/testify/require"
)

// rebootArgs stand for those of a module that takes a node out of service and returns it.
type rebootArgs struct{}

func (rebootArgs) GateRole() sitegate.Role { return sitegate.Leaves | sitegate.Returns }

func reboot(gate *engine.Task) *engine.Task {
	gate.Gate = "db"
	return task("reboot", kv{}, on("a"), func(t *engine.Task) {
		t.Module = module.Define(module.Spec{Name: "reboot"}, module.Funcs[rebootArgs, struct{}]{
			Plan: func(ctx context.Context, t module.Target, _ rebootArgs) ([]module.Change, error) {
				return kv{Key: "booted", Value: "1"}.plan(ctx, t, t.Host().Name)
			},
		})
		t.Args = func(engine.Scope) (any, *engine.Unknown, diag.List) { return &rebootArgs{}, nil, nil }
		t.Gates = []*engine.Task{gate}
	})
}

func TestAGateThatCannotBeAskedIsClosed(t *testing.T) {
	invalid := diag.Error("Invalid", "", diag.Range{})
	write := func(ctx context.Context, t module.Target) error { return kv{Value: "1"}.apply(ctx, t, "a", "written") }
	for name, edit := range map[string]func(*engine.Task){
		"invalid hosts": func(t *engine.Task) {
			t.Hosts = func(engine.Scope) ([]string, *engine.Unknown, diag.List) { return nil, nil, invalid }
		},
		"invalid arguments": func(t *engine.Task) {
			t.Args = func(engine.Scope) (any, *engine.Unknown, diag.List) { return &kv{}, nil, invalid }
		},
		"unknown arguments": func(t *engine.Task) {
			t.Args = func(engine.Scope) (any, *engine.Unknown, diag.List) {
				return &kv{}, &engine.Unknown{Reason: "later"}, nil
			}
		},
		"timeout": func(t *engine.Task) {
			t.Module = askedInRun(func(ctx context.Context, t module.Target) error { return t.Sleep(ctx, time.Hour) })
			t.Timeout = time.Minute
		},
		"write after the return": using(askedInRun(func(ctx context.Context, t module.Target) error {
			if sitegate.QuestionOf(ctx, t, "a").Moment == module.Back {
				return write(ctx, t)
			}
			return nil
		})),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld("a")
				_, err := w.engine(t).apply(t, w.runbook(reboot(task("gate", kv{}, edit))))
				require.Error(t, err)
				require.NotContains(t, w.notes(), "set a written=1")
			})
		})
	}
}

func TestTheGatesOfAReturnStayDueUntilTheyPass(t *testing.T) {
	w := newWorld("a")
	book := func(closesAt int) *engine.Runbook {
		return w.runbook(reboot(task("gate", kv{}, using(askedInRun(failingFrom(closesAt))))))
	}
	first := w.engine(t)
	_, err := first.apply(t, book(2))
	require.Error(t, err)
	require.Equal(t, []string{"set a booted=1"}, w.notes())

	due := map[event.Owed]string{}
	for _, owed := range event.Fold(first.rec.events).Owed {
		due[owed] = "01FIRST"
	}
	later := func(cfg *engine.Config) { cfg.DueHooks = func() map[event.Owed]string { return due } }
	_, err = w.engine(t, later).apply(t, book(1))
	require.Error(t, err)
	_, err = w.engine(t, later).apply(t, book(2))
	require.NoError(t, err)
}

func TestAGateThatHasStoppedARunHoldsOtherHosts(t *testing.T) {
	onB := []string{sitegate.Problem("b", "db").Name()}
	for name, c := range map[string]struct {
		closed []string
		unread error
		limit  []string
		opens  bool
		isHeld bool
	}{
		"still closed":    {closed: onB, isHeld: true},
		"unread journals": {unread: errors.New("no access"), opens: true, isHeld: true},
		"excluded host":   {closed: onB, limit: []string{"a"}, opens: true, isHeld: true},
		"open again":      {closed: onB, opens: true},
		"never closed":    {},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld("a", "b")
			gate := askedInRun(func(_ context.Context, t module.Target) error {
				if t.Host().Name == "b" && !c.opens {
					return module.Refusals{{Gate: "closed"}}
				}
				return nil
			})
			g := w.engine(t, func(cfg *engine.Config) {
				cfg.ClosedGates = func() ([]string, error) { return c.closed, c.unread }
				cfg.Limit = c.limit
			})
			_, err := g.apply(t, w.runbook(reboot(task("gate", kv{}, on("a", "b"), using(gate)))))
			require.Equal(t, c.isHeld, err != nil, err)
			require.Equal(t, c.isHeld, len(w.notes()) == 0)
		})
	}
}
