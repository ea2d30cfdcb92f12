package engine_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

func approve(context.Context, *engine.Plan) error { return nil }

func TestSeriesPerformsTasksAsTheyCome(t *testing.T) {
	w := newWorld("a", "b")
	g := w.engine(t, func(c *engine.Config) { c.Locker = &locker{w: w} })
	s := g.Begin(t.Context(), w.runbook())
	asked := 0
	look := func(_ context.Context, p *engine.Plan) error { asked++; require.False(t, p.Empty()); return nil }

	r, err := s.Do(t.Context(), []engine.Step{task("one", kv{Key: "x", Value: "1"})}, look)
	require.NoError(t, err)
	require.True(t, r.Changed)
	require.Equal(t, cty.StringVal("1"), r.Hosts["b"].Outputs.GetAttr("value"))
	r, err = s.Do(t.Context(), []engine.Step{task("again", kv{Key: "x", Value: "1"}, on("a"))}, look)
	require.NoError(t, err)
	require.False(t, r.Changed)
	require.Equal(t, cty.StringVal("1"), r.Hosts["a"].Outputs.GetAttr("value"))
	w.machines["b"].onSet = failing("disk full")
	_, err = s.Do(t.Context(), []engine.Step{task("two", kv{Key: "y", Value: "1"})}, look)
	require.ErrorContains(t, err, "b: set y to 1: set y 1: exit 1: disk full")
	w.machines["b"].onSet = nil
	_, err = s.Do(t.Context(), []engine.Step{task("repair", kv{Key: "y", Value: "1"})}, look)
	require.NoError(t, err, "who decides on the tasks may go on with a host that failed")
	_, err = s.Do(t.Context(), []engine.Step{task("unwanted", kv{Key: "z", Value: "1"})}, func(context.Context, *engine.Plan) error { return errors.New("no") })
	require.EqualError(t, err, "no")
	_, err = s.Do(t.Context(), []engine.Step{task("gated", kv{Key: "z", Value: "1", Gate: "none"})}, look)
	require.Equal(t, 6, engine.ExitCode(event.Summary{}, err))
	require.Equal(t, 3, asked)

	sum, err := s.End(t.Context(), nil)
	require.Equal(t, []string{
		"one a changed: set x to 1", "one b changed: set x to 1", "again a ok", "two a changed: set y to 1", "two b failed; not: set y to 1",
		"repair a ok", "repair b changed: set y to 1", "unwanted a not_run; not: set z to 1", "unwanted b not_run; not: set z to 1",
		"gated a refused", "gated b refused",
	}, told(sum))
	require.Equal(t, 5, engine.ExitCode(sum, err), "a task failed, whether or not somebody minded")
	require.Equal(t, []string{"lock 2 hosts for 01RUN", "set a x=1", "set b x=1", "set a y=1", "set b y=1", "set b y=1", "unlock"}, sorted(w.notes()))
	require.Len(t, bodies[event.RunStarted](g.rec), 1)
	require.Len(t, bodies[event.RunDone](g.rec), 1)
}

// sorted brings the changes of hosts at work at once into an order.
func sorted(notes []string) []string {
	for i := 1; i < len(notes); i++ {
		if a, b := notes[i-1], notes[i]; a[:4] == "set " && b[:4] == "set " && a[5:] == b[5:] && a > b {
			notes[i-1], notes[i] = b, a
		}
	}
	return notes
}

func TestSeriesPerformsTasksAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld("a", "b")
		slow(w.machines["a"], 10*time.Second)
		slow(w.machines["b"], 10*time.Second)
		l := &locker{w: w}
		s := w.engine(t, func(c *engine.Config) { c.Locker = l }).Begin(t.Context(), w.runbook())
		start := time.Now()
		var both sync.WaitGroup
		for _, host := range []string{"a", "b"} {
			both.Go(func() {
				_, err := s.Do(t.Context(), []engine.Step{task(host, kv{Key: "x", Value: "1"}, on(host))}, approve)
				require.NoError(t, err)
			})
		}
		both.Wait()
		require.Equal(t, 10*time.Second, time.Since(start))
		sum, err := s.End(t.Context(), nil)
		require.NoError(t, err)
		require.Len(t, sum.Steps, 2)
		require.Equal(t, "lock 2 hosts for 01RUN", w.notes()[0])
		require.Equal(t, "unlock", w.notes()[len(w.notes())-1], "one lease for both")
	})
}

func TestAResumedSeriesGivesBackWhatItsKilledProcessHeld(t *testing.T) {
	w := newWorld("a", "b")
	s := w.engine(t, func(c *engine.Config) { c.Past, c.Locker = &event.History{Looked: []string{"a"}}, &locker{w: w} }).Begin(t.Context(), w.runbook())
	_, err := s.End(t.Context(), nil)
	require.NoError(t, err)
	require.Equal(t, []string{"lock 2 hosts for 01RUN", "unlock"}, w.notes())
}

func TestSeriesThatOnlyPlansForeseesLaterTasks(t *testing.T) {
	w := newWorld("a")
	g := w.engine(t, func(c *engine.Config) { c.Command = "plan" })
	s := g.Begin(t.Context(), w.runbook())
	r, err := s.Do(t.Context(), []engine.Step{task("one", kv{Key: "x", Value: "1"})}, approve)
	require.NoError(t, err)
	require.True(t, r.Changed, "it would be")
	_, err = s.Do(t.Context(), []engine.Step{task("two", kv{Key: "y", Value: "1", Predicts: true})}, approve)
	require.NoError(t, err)
	require.Equal(t, "it rests on set x to 1", s.Planned().Tasks[1].Hosts[0].Changes[0].Predicted)
	require.Equal(t, 2, s.Planned().ExitCode(true))
	_, err = s.End(t.Context(), nil)
	require.NoError(t, err)
	require.Equal(t, event.Changed, bodies[event.RunDone](g.rec)[0].Status)
	require.Empty(t, w.notes())
}

func TestInterruptOfASeriesFinishesWhatIsUnderWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld("a")
		slow(w.machines["a"], 10*time.Second)
		interrupts, stop := interruptAt(15 * time.Second)
		defer stop()
		s := w.engine(t, func(c *engine.Config) { c.Interrupts = interrupts }).Begin(t.Context(), w.runbook())
		_, err := s.Do(s.Context(), []engine.Step{task("drain", kv{Key: "m", Value: "1", Temporary: true})}, approve)
		require.NoError(t, err)
		_, err = s.Do(s.Context(), []engine.Step{task("work", kv{Key: "n", Value: "1", Temporary: true, Extra: "nn"})}, approve)
		require.ErrorIs(t, err, engine.ErrInterrupted)
		require.ErrorIs(t, context.Cause(s.Context()), engine.ErrInterrupted)
		_, err = s.Do(s.Context(), []engine.Step{task("later", kv{Key: "x", Value: "1"})}, approve)
		require.ErrorIs(t, err, engine.ErrInterrupted)
		require.Equal(t, "1", w.machines["a"].get("n"), "the change under way came to its end")
		w.machines["a"].onSet = nil
		sum, err := s.End(t.Context(), err)
		require.Equal(t, 130, engine.ExitCode(sum, err))
		require.Empty(t, sum.Left)
		require.Equal(t, "", w.machines["a"].get("m"), "what was temporary is reverted")
	})
}

func TestSecondInterruptOfASeriesStopsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld("a")
		slow(w.machines["a"], time.Hour)
		interrupts, stop := interruptAt(5*time.Second, 7*time.Second)
		defer stop()
		start := time.Now()
		s := w.engine(t, func(c *engine.Config) { c.Interrupts = interrupts }).Begin(t.Context(), w.runbook())
		_, err := s.Do(s.Context(), []engine.Step{task("drain", kv{Key: "m", Value: "1", Temporary: true})}, approve)
		require.Error(t, err)
		sum, err := s.End(t.Context(), err)
		require.Equal(t, 7*time.Second, time.Since(start))
		require.Equal(t, 130, engine.ExitCode(sum, err))
		require.Equal(t, "unset m", sum.Left[0].Summary, "what is left is told")
	})
}

func TestTaskOfASeriesEndsWithItsCallersContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld("a")
		slow(w.machines["a"], 10*time.Second)
		s := w.engine(t).Begin(t.Context(), w.runbook())
		late := errors.New("the script took too long")
		ctx, cancel := context.WithTimeoutCause(t.Context(), 5*time.Second, late)
		defer cancel()
		_, err := s.Do(ctx, []engine.Step{task("one", kv{Key: "x", Value: "1", Extra: "xx"})}, approve)
		require.ErrorIs(t, err, late)
		require.Equal(t, "1", w.machines["a"].get("x"))
		require.Equal(t, "", w.machines["a"].get("xx"))
		_, err = s.Do(t.Context(), []engine.Step{task("two", kv{Key: "xx", Value: "1"})}, approve)
		require.NoError(t, err, "the series goes on")
		sum, err := s.End(t.Context(), late)
		require.Equal(t, 5, engine.ExitCode(sum, err))
	})
}

func TestSeriesPerformsWholeBlocks(t *testing.T) {
	w := newWorld("a", "b")
	s := w.engine(t).Begin(t.Context(), w.runbook())
	block := &engine.Rolling{Name: "hosts", Over: hostList("b", "a"), Steps: []engine.Step{task("one", kv{Key: "x", Value: "1"}), task("two", kv{Key: "y", Value: "1"})}}
	r, err := s.Do(t.Context(), []engine.Step{block, task("after", kv{Key: "z", Value: "1"}, on("a"))}, approve)
	require.NoError(t, err)
	require.True(t, r.Changed)
	require.Equal(t, []string{"set b x=1", "set b y=1", "set a x=1", "set a y=1", "set a z=1"}, w.notes())
	sum, err := s.End(t.Context(), nil)
	require.NoError(t, err)
	require.Len(t, sum.Steps, 3)
}
