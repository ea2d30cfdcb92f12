package engine_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/undo"
	"github.com/stretchr/testify/require"
)

// undoing stands for a script that registers functions as its undos. The one named "bad" fails.
type undoing struct {
	w         *world
	functions []string
	always    bool
	fails     error
}

func (u undoing) PayUndo(_ context.Context, _ module.Target, o undo.Origin) error {
	u.w.note("%s", o.Function)
	if o.Function == "bad" {
		return errors.New("stuck")
	}
	return nil
}

func (u undoing) apply(ctx context.Context, t module.Target) error {
	for _, name := range u.functions {
		origin := undo.Origin{Kind: undo.Function, Key: name, Function: name, Always: u.always}
		if err := t.Undos().RegisterUndo(ctx, undo.Request{Origin: origin, Summary: name}); err != nil {
			return err
		}
	}
	return u.fails
}

type undoingModule struct{ module.Module }

func (undoingModule) Plan(_ context.Context, _ module.Target, args any) ([]module.Change, error) {
	return []module.Change{{ID: "a/script", Host: "a", Summary: "run", Imperative: true, Apply: args.(*undoing).apply}}, nil
}

func (u undoing) task(name string, aside bool) *engine.Task {
	return task(name, kv{}, on("a"), func(t *engine.Task) {
		t.Module = undoingModule{module.Define(module.Spec{Name: "script"}, module.Funcs[struct{}, struct{}]{})}
		t.Declared, t.Aside = t.Path, aside
		t.Args = func(engine.Scope) (any, *engine.Unknown, diag.List) { return &u, nil, nil }
	})
}

func TestUndosOfATurnAreSettledByHowItEnds(t *testing.T) {
	broken := errors.New("broken")
	for name, c := range map[string]struct {
		hook  undoing
		work  error
		paid  []string
		left  int
		fails bool
	}{
		"a success drops them": {hook: undoing{functions: []string{"x"}}},
		"always":               {hook: undoing{functions: []string{"x"}, always: true}, paid: []string{"x"}},
		"newest first, and each once": {
			hook: undoing{functions: []string{"x", "y", "x"}, fails: broken}, paid: []string{"y", "x"}, fails: true,
		},
		"half-done work keeps them": {hook: undoing{functions: []string{"x"}}, work: broken, left: 1, fails: true},
		"always, after half-done work": {
			hook: undoing{functions: []string{"x"}, always: true}, work: broken, paid: []string{"x"}, fails: true,
		},
		"a failed one keeps the older": {
			hook: undoing{functions: []string{"x", "bad"}, fails: broken}, paid: []string{"bad"}, left: 2, fails: true,
		},
		"a failed one fails a good run": {
			hook: undoing{functions: []string{"x", "bad"}, always: true}, paid: []string{"bad", "x"}, left: 1, fails: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld("a")
			c.hook.w = w
			s, err := w.engine(t).apply(t, w.runbook(&engine.Rolling{
				Name: "nodes", Over: hostList("a"), MaxUnavailable: engine.Amount{N: 1},
				Steps: []engine.Step{c.hook.task("hook", true), undoing{fails: c.work}.task("work", false)},
			}))
			require.Equal(t, c.fails, err != nil, "%v", err)
			require.Equal(t, c.paid, w.notes())
			require.Len(t, s.Left, c.left)
		})
	}
}

func TestAKillAfterASuccessLeavesAllUndosOrNone(t *testing.T) {
	w := newWorld("a")
	e := w.engine(t)
	_, err := e.apply(t, w.runbook(undoing{w: w, functions: []string{"x", "y", "z"}}.task("work", false)))
	require.NoError(t, err)
	var pending []int
	events := e.rec.events
	for i := range events {
		pending = append(pending, len(event.Fold(events[:i+1]).Pending))
	}
	require.Equal(t, []int{0, 1, 2, 3, 0}, slices.Compact(pending))
}

func TestUndoFromARecordMustFitTheSite(t *testing.T) {
	w := newWorld("a", "b")
	hook := undoing{w: w}.task("hook", true)
	rb := w.runbook(hook)
	for want, u := range map[string]module.Undo{
		"refers to both b and a":  {Host: "b", Origin: &undo.Origin{Kind: undo.Function, Host: "a", Task: hook.Path}},
		"b is not a host of task": {Host: "b", Origin: &undo.Origin{Kind: undo.Function, Host: "b", Task: hook.Path}},
		"has no task other":       {Host: "a", Origin: &undo.Origin{Kind: undo.Function, Host: "a", Task: "other"}},
		"no hook follows":         {Host: "a", Origin: &undo.Origin{Kind: undo.AfterHook, Host: "a", Task: hook.Path}},
		"only a newer pxrun":      {Host: "a", Origin: &undo.Origin{Kind: "later", Host: "a", Task: hook.Path}},
	} {
		g := w.engine(t, func(c *engine.Config) {
			c.Declaring = func(context.Context, event.Pending) (*engine.Runbook, error) { return rb, nil }
		})
		left, err := g.Undo(t.Context(), rb.Site, []event.Pending{{Run: "old", ID: "x", Undo: u}})
		require.ErrorContains(t, err, want)
		require.Len(t, left, 1)
		require.Empty(t, w.notes())
	}
}
