package engine_test

import (
	"context"
	"errors"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/stretchr/testify/require"
)

func TestClosingStepGivesTheVerdict(t *testing.T) {
	broken := errors.New("broken")
	last, afterFailure := []module.Closing{{Final: true}}, []module.Closing{{Final: true, Failed: true}}
	for name, c := range map[string]struct {
		drains, fails    bool
		taskErr, stepErr error
		down             []module.GuestDown
		calls            []module.Closing
	}{
		"no drain":         {},
		"all run":          {drains: true, calls: last},
		"a mention":        {drains: true, down: []module.GuestDown{{ID: 100}}, calls: last},
		"a difference":     {drains: true, down: []module.GuestDown{{ID: 100, Difference: true}}, calls: last, fails: true},
		"an unknown state": {drains: true, stepErr: broken, calls: last, fails: true},
		"a failed task":    {drains: true, taskErr: broken, down: []module.GuestDown{{ID: 100}}, calls: afterFailure, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			var calls []module.Closing
			w := newWorld("a")
			g := w.engine(t, func(cfg *engine.Config) {
				cfg.CloseGuests = func(_ context.Context, _ module.Target, when module.Closing) ([]module.GuestDown, error) {
					calls = append(calls, when)
					return c.down, c.stepErr
				}
			})
			summary, err := g.apply(t, w.runbook(task("work", kv{}, acts(nil, func(_ context.Context, t module.Target) error {
				if c.drains {
					t.Upgrade().Guests().Use(func(kept *asfound.Kept) {
						kept.Record = &asfound.Record{Guests: map[int]asfound.Guest{100: {Kind: "vm"}}}
					})
				}
				return c.taskErr
			}))))
			require.Equal(t, c.fails, err != nil, err)
			require.Equal(t, c.calls, calls)
			require.Equal(t, c.down, summary.Down)
		})
	}
}
