package engine_test

import (
	"context"
	"errors"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

// hook does something with a key of its own; a check only looks whether there is one.
func hook(name string, args kv) *engine.Hook {
	return &engine.Hook{Name: name, Module: kvModule, Args: always(args)}
}

// around gives a task a check of the key open, and marks before and after it.
func around(t *engine.Task) {
	t.Checks = []*engine.Hook{hook(`check "open"`, kv{Key: "open", Value: "yes", Gate: "open"})}
	t.Before = hook("before", kv{Key: "mark", Value: "out", Imperative: true})
	t.After = hook("after", kv{Key: "mark", Value: "in", Imperative: true})
}

func open(w *world) {
	for _, m := range w.machines {
		m.values["open"] = "yes"
	}
}

func TestHooksAreTakenWhereSomethingChanges(t *testing.T) {
	w := newWorld("a", "b")
	open(w)
	w.machines["b"].values["x"] = "1"
	rb := func() *engine.Runbook { return w.runbook(task("one", kv{Key: "x", Value: "1"}, around)) }
	s, err := w.engine(t).apply(t, rb())
	require.NoError(t, err)
	require.Equal(t, []string{"set a mark=out", "set a x=1", "set a mark=in"}, w.notes())
	require.Equal(t, []string{"one a changed: before: set mark to out, set x to 1, after: set mark to in", "one b ok"}, told(s))

	p, _ := w.engine(t).Plan(t.Context(), rb())
	require.True(t, p.Empty(), "a second run has nothing to do")
}

func TestHooksOfAClusterTaskAreForEachHostThatChanges(t *testing.T) {
	w := newWorld("a", "b", "c")
	open(w)
	w.machines["b"].values["x"] = "1"
	_, err := w.engine(t).apply(t, w.runbook(task("one", kv{Key: "x", Value: "1"}, wholeCluster, around)))
	require.NoError(t, err)
	require.Equal(t, []string{"set a mark=out", "set c mark=out", "set a x=1", "set c x=1", "set a mark=in", "set c mark=in"}, w.notes())
}

func TestACheckThatSaysNoRefusesTheTask(t *testing.T) {
	w := newWorld("a", "b")
	open(w)
	rb := w.runbook(task("one", kv{Key: "x", Value: "1"}, around), task("two", kv{Key: "y", Value: "1"}))
	g := w.engine(t)
	p, _ := g.Plan(t.Context(), rb)
	delete(w.machines["a"].values, "open") // after the plan
	delete(w.machines["b"].values, "open")
	s, err := g.Apply(t.Context(), rb, p)
	var ended *engine.RunError
	require.ErrorAs(t, err, &ended)
	require.Equal(t, event.Refused, ended.Status)
	require.Empty(t, w.notes(), "nothing is touched, and the next task is not started")
	require.Contains(t, told(s), "one a refused; not: before: set mark to out, set x to 1, after: set mark to in")

	p, _ = w.engine(t).Plan(t.Context(), rb)
	require.ErrorContains(t, p.Blocked(), "refused: set open")
	w.machines["a"].values["x"], w.machines["b"].values["x"] = "1", "1"
	p, _ = w.engine(t).Plan(t.Context(), rb)
	require.NoError(t, p.Blocked(), "who changes nothing asks nobody")
}

// What a task does afterwards is owed once it has changed something: by the next attempt, and by whoever resumes the run.
func TestWhatIsDoneAfterwardsIsOwed(t *testing.T) {
	w := newWorld("a")
	open(w)
	fails := 1
	w.machines["a"].onSet = func(_ context.Context, key, value string) error {
		if value == "in" && fails > 0 {
			fails--
			return errors.New("the balancer is away")
		}
		w.machines["a"].values[key] = value
		return nil
	}
	rb := func(attempts int) *engine.Runbook {
		return w.runbook(task("one", kv{Key: "x", Value: "1"}, around, func(t *engine.Task) { t.Retry.Attempts = attempts }))
	}
	_, err := w.engine(t).apply(t, rb(2))
	require.NoError(t, err)
	require.Equal(t, "in", w.machines["a"].values["mark"], "the second attempt has nothing to change, and does it all the same")

	delete(w.machines["a"].values, "x")
	fails = 1
	g := w.engine(t)
	_, err = g.apply(t, rb(1))
	require.ErrorContains(t, err, "one")
	require.Equal(t, "out", w.machines["a"].values["mark"])
	past := event.Fold(g.rec.events)
	require.Equal(t, []event.Owed{{Step: "site/one", Host: "a"}}, past.Owed)
	resumed := w.engine(t, func(c *engine.Config) { c.Past = &past })
	s, err := resumed.apply(t, rb(1))
	require.NoError(t, err)
	require.Equal(t, []string{"one a changed: after: set mark to in"}, told(s))
	require.Empty(t, event.Fold(append(g.rec.events, resumed.rec.events...)).Owed)
}

// A check of a rolling block comes before everything else there: what the block is going to change is no reason to put it off.
func TestWhatStandsAsideBeforeABlockIsPlannedAsThingsAre(t *testing.T) {
	w := newWorld("a")
	aside := func(t *engine.Task) { t.Aside = true }
	p, _ := w.engine(t).Plan(t.Context(), w.runbook(&engine.Rolling{Name: "nodes", Over: hostList("a"), Steps: []engine.Step{
		task("first", kv{Key: "f", Value: "1", Predicts: true}, aside),
		task("work", kv{Key: "x", Value: "1"}),
		task("last", kv{Key: "l", Value: "1", Predicts: true}, aside),
	}}))
	require.Empty(t, p.Tasks[0].Hosts[0].Changes[0].Predicted)
	require.NotEmpty(t, p.Tasks[2].Hosts[0].Changes[0].Predicted)
}

func TestASavedPlanHoldsWhateverAGateSays(t *testing.T) {
	plan := func(changes ...module.Change) *engine.Plan {
		return &engine.Plan{Tasks: []engine.TaskPlan{{Step: "site/gate", Hosts: []engine.HostPlan{{Host: "a", Changes: changes}}}}}
	}
	closed := module.Change{ID: "a/gate", Host: "a", Asks: true, Predicted: "it is closed for now"}
	require.NoError(t, plan(closed).Same(plan()))
	require.Error(t, plan(module.Change{ID: "a/x", Host: "a"}).Same(plan(closed)))
}
