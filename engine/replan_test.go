package engine_test

import (
	"context"
	"slices"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestPlanningAgain(t *testing.T) {
	for name, test := range map[string]struct {
		// plans maps the changes made so far to those that are planned then, a letter each. "!" invalidates what follows it.
		plans     map[string]string
		exact     bool // the approved plan is no forecast
		made, err string
	}{
		"new work is done":      {plans: map[string]string{"": "a", "a": "b"}, made: "ab"},
		"but not unapproved":    {plans: map[string]string{"": "a", "a": "b"}, exact: true, made: "a", err: "was not planned: b"},
		"unless it is implied":  {plans: map[string]string{"": "a", "a": "i"}, exact: true, made: "ai"},
		"which may recur":       {plans: map[string]string{"": "i", "i": "i"}, exact: true, made: "ii"},
		"as may a shutdown":     {plans: map[string]string{"": "r", "r": "r"}, exact: true, made: "rr"},
		"nor twice":             {plans: map[string]string{"": "a", "a": "a"}, made: "a", err: "its state did not change"},
		"nor without end":       {plans: map[string]string{"": "a", "a": "b", "ab": "c", "abc": "d", "abcd": "e", "abcde": "f"}, made: "abcde", err: "still changes to make"},
		"the rest is replaced":  {plans: map[string]string{"": "!a", "!": "b"}, made: "!b"},
		"the rest is reordered": {plans: map[string]string{"": "!ab", "!": "ba"}, exact: true, made: "!ba"},
	} {
		t.Run(name, func(t *testing.T) {
			made := ""
			m := module.Define(module.Spec{Name: "sweep", Summary: "work that grows", Replans: true}, module.Funcs[kv, kvOut]{
				Plan: func(context.Context, module.Target, kv) (changes []module.Change, _ error) {
					for _, letter := range test.plans[made] {
						id := string(letter)
						changes = append(changes, module.Change{
							ID: id, Host: "a", Summary: id, Action: module.Update, Implied: id == "i", Invalidates: func() bool { return id == "!" },
							Recurs: id == "r", Apply: func(context.Context, module.Target) error { made += id; return nil },
						})
					}
					if len(changes) == 0 {
						return nil, nil
					}
					note := module.Change{
						ID: "note", Host: "a", Summary: "note", Action: module.Create, Imperative: true, Undo: &module.Undo{Summary: "forget", Command: read("x")},
						Apply: func(context.Context, module.Target) error { return nil },
					}
					if !test.exact {
						note.Predicted = "it depends"
					}
					return slices.Insert(changes, 0, note), nil
				},
				Read: func(context.Context, module.Target, kv) (kvOut, error) { return kvOut{}, nil },
			})
			w := newWorld("a")
			g := w.engine(t)
			summary, err := g.apply(t, w.runbook(task("sweep", kv{}, func(t *engine.Task) { t.Module = m })))
			if test.err == "" {
				require.NoError(t, err)
			} else {
				require.Contains(t, bodies[event.HostDone](g.rec)[0].Error, test.err)
			}
			require.Equal(t, test.made, made)
			require.Len(t, bodies[event.UndoRegistered](g.rec), 1)
			require.Len(t, summary.Left, 1)
		})
	}
}

func TestUndoWithACaveatReportsNoMove(t *testing.T) {
	w := newWorld("a")
	w.machines["a"].values["says"] = "noise\n" + module.UndoCaveat + "it stays on b"
	g := w.engine(t)
	left, err := g.Undo(t.Context(), w.runbook().Site, []event.Pending{{ID: "a/x", Undo: module.Undo{
		Host: "a", Summary: "bring it back", Command: transport.Command{Argv: []string{"get", "says"}}, Guest: &module.Moved{From: "b", To: "a"},
	}}})
	require.NoError(t, err)
	require.Empty(t, left)
	require.Equal(t, "bring it back: it stays on b", bodies[event.Warning](g.rec)[0].Text)
	require.Nil(t, bodies[event.UndoDone](g.rec)[0].Guest)
}
