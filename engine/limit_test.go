package engine_test

import (
	"bytes"
	"encoding/json"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

// eagerUpgrade allows three hosts at once. Its course shows another number, and then offers all hosts.
func (f *fleet) eagerUpgrade(shown int, perSite bool) *engine.Runbook {
	roll := func(r module.Roll) (module.Course, error) {
		c, err := backwards(r)
		c.Next = c.Order
		c.AtOnce = shown
		return c, err
	}
	return f.runbook(f.upgrade(roll, func(b *engine.Rolling) {
		b.MaxUnavailable = engine.Amount{N: 3}
		b.PerSite = perSite
	}))
}

func TestARunTakesNoMoreHostsOutThanItsPlanShowed(t *testing.T) {
	for name, c := range map[string]struct {
		shown, beforeCrash, want int
		perSite                  bool
	}{
		"one":           {shown: 1, want: 1},
		"two":           {shown: 2, want: 2},
		"unknown":       {want: 3},
		"for each site": {shown: 2, perSite: true, want: 2},
		"after a crash": {shown: 3, beforeCrash: 1, want: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newTurns(6)
			g := f.engine(t, func(cfg *engine.Config) {
				if c.beforeCrash > 0 {
					cfg.Past = new(event.Fold([]event.Event{{Host: "h05", Body: event.NodeStarted{Block: "nodes", Limit: c.beforeCrash}}}))
				}
			})
			_, err := g.apply(t, f.eagerUpgrade(c.shown, c.perSite))
			require.NoError(t, err)
			out, most := 0, 0
			for _, turn := range f.turns() {
				out += map[string]int{"out=1": 1, "out=": -1}[turn[len("h00 "):]]
				most = max(most, out)
			}
			require.Equal(t, c.want, most, name)
		})
	}
}

func TestASavedPlanIsStaleIfMoreHostsWouldGoAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newTurns(6)
		plan := func(shown int) *engine.Plan {
			p, problems := f.engine(t).Plan(t.Context(), f.eagerUpgrade(shown, false))
			require.Empty(t, problems)
			return p
		}
		var file bytes.Buffer
		require.NoError(t, plan(2).Save(&file, nil))
		saved, err := engine.LoadPlan(&file)
		require.NoError(t, err)
		require.NoError(t, saved.Same(plan(1)))
		require.NoError(t, saved.Same(plan(2)))
		require.ErrorContains(t, saved.Same(plan(3)), "3 hosts would be out of service at the same time")
	})
}

func TestStoredLimit(t *testing.T) {
	stored, err := json.Marshal([]any{engine.BlockPlan{Name: "nodes", Limit: 2}, event.NodeStarted{Block: "nodes", Limit: 2}})
	require.NoError(t, err)
	require.Equal(t, `[{"name":"nodes","order":null,"limit":2},{"block":"nodes","index":0,"of":0,"limit":2}]`, string(stored))
}
