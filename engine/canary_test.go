package engine_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

// proving goes backwards, and has h01 wait for h02. The guests that it moves lack so much of the soak time.
func proving(lacks time.Duration, unread error) func(module.Roll) (module.Course, error) {
	return func(r module.Roll) (module.Course, error) {
		c, err := backwards(r)
		c.Next = c.Order
		if slices.Contains(c.Order, "h01") {
			c.Trials = []module.Trial{{
				First: "h02", Second: "h01", Loads: true, Wait: r.Soak,
				Await: func(_ context.Context, _ module.Target, sleep func(string, time.Duration) error) error {
					return errors.Join(unread, sleep("h02 has run guests", lacks))
				},
			}}
		}
		return c, err
	}
}

func TestTheSecondHostWaitsForTheTrialOfTheFirst(t *testing.T) {
	const never = -1
	for name, c := range map[string]struct {
		edit   func(*fleet, *engine.Rolling)
		lacks  time.Duration
		unread error
		// The minutes in which the second host is drained and worked on, and the third is drained.
		want  [3]int
		extra time.Duration // in the plan
	}{
		"one soak serves both":            {lacks: time.Hour, want: [3]int{0, 60, 120}},
		"the soak holds if no guest came": {want: [3]int{0, 60, 120}},
		"the first cannot be read":        {unread: errors.New("no answer"), want: [3]int{0, never, never}},
		"the drain's timeout does not count": {
			edit:  func(_ *fleet, b *engine.Rolling) { b.Steps[0].(*engine.Task).Timeout = time.Minute },
			lacks: time.Hour, want: [3]int{0, 60, 120},
		},
		"no host begins beside it": {
			edit:  func(_ *fleet, b *engine.Rolling) { b.MaxUnavailable.N = 2 },
			lacks: time.Hour, want: [3]int{0, 60, 60},
		},
		"tasks between hosts follow a whole soak": {
			edit: func(_ *fleet, b *engine.Rolling) {
				b.Between = []engine.Step{task("between", kv{Key: "between", Value: "1"})}
			},
			lacks: time.Hour, want: [3]int{60, 120, 180}, extra: time.Hour,
		},
		"no drain without time for the trial": {
			edit:  func(_ *fleet, b *engine.Rolling) { b.StopAfter = 30 * time.Minute },
			lacks: time.Hour, want: [3]int{never, never, never},
		},
		"a trial that fits a later run is not shortened": {
			edit: func(_ *fleet, b *engine.Rolling) {
				b.Between = []engine.Step{task("between", kv{Key: "between", Value: "1"})}
				b.StopAfter = 90 * time.Minute
			},
			lacks: time.Hour, want: [3]int{never, never, never}, extra: time.Hour,
		},
		"a trial that never fits is shortened": {
			edit: func(f *fleet, b *engine.Rolling) {
				f.machines["h02"].put("work", "1")
				b.StopAfter = 31 * time.Minute
			},
			lacks: time.Hour, want: [3]int{0, 15, never}, extra: time.Hour,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, began, at := newFleet(3), time.Now(), [3]int{never, never, never}
				for name, m := range f.machines {
					m.onSet = func(_ context.Context, key, value string) error {
						if i := slices.Index([]string{"h01out1", "h01work1", "h00out1"}, name+key+value); i >= 0 {
							at[i] = int(time.Since(began).Minutes())
						}
						m.put(key, value)
						return nil
					}
				}
				b := f.upgrade(proving(c.lacks, c.unread), func(b *engine.Rolling) { b.Soak = time.Hour })
				if c.edit != nil {
					c.edit(f, b)
				}
				g, book := f.engine(t), f.runbook(b)
				plan, _ := g.Plan(t.Context(), book)
				require.Equal(t, c.extra, plan.Blocks[0].TrialTime)
				_, err := g.Apply(t.Context(), book, plan)
				require.Equal(t, c.want[2] == never, err != nil, err)
				require.Equal(t, c.want, at)
			})
		})
	}
}

// postponing is a drain that leaves all its changes until the canary test has passed.
type postponing struct{ module.Roller }

func (p postponing) Plan(ctx context.Context, t module.Target, args any) ([]module.Change, error) {
	if t.Block().InTrial {
		return nil, nil
	}
	return p.Roller.Plan(ctx, t, args)
}

func TestPostponedChangesFollowOnlyAPassedCanaryTest(t *testing.T) {
	for name, c := range map[string]struct {
		watcher watcher
		passes  bool
	}{
		"passed":                  {watcher: watcher{from: 9999}, passes: true},
		"an incident that passes": {watcher: watcher{from: 20, beforeChange: failingFrom(99)}},
		"an incident at the end":  {watcher: watcher{from: 9999, beforeChange: failingFrom(2)}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, began := newFleet(3), time.Now()
				var drainedAfter time.Duration
				f.machines["h01"].onSet = func(_ context.Context, key, value string) error {
					if key == "out" && value == "1" {
						drainedAfter = time.Since(began)
					}
					f.machines["h01"].put(key, value)
					return nil
				}
				b := f.upgrade(proving(time.Hour, nil), func(b *engine.Rolling) { b.Soak = time.Hour })
				drain := b.Steps[0].(*engine.Task)
				drain.Module = watchedRoller{postponing{drain.Module.(module.Roller)}, &c.watcher}
				_, err := f.engine(t).apply(t, f.runbook(b))
				require.Equal(t, c.passes, err == nil, err)
				require.Equal(t, c.passes, drainedAfter >= time.Hour, drainedAfter)
				require.Equal(t, c.passes, f.machines["h01"].get("work") == "1")
			})
		})
	}
}

func TestTheSoakDoesNotOverlapTheCanaryTestIfAnApprovalComesBetween(t *testing.T) {
	f := newFleet(3)
	b := f.upgrade(proving(time.Hour, nil), func(b *engine.Rolling) { b.Soak, b.Pause = time.Hour, engine.AfterFirst })
	plan, _ := f.engine(t).Plan(t.Context(), f.runbook(b))
	require.Equal(t, time.Hour, plan.Blocks[0].TrialTime)
}
