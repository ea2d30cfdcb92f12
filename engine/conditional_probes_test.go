package engine_test

import (
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/stretchr/testify/require"
)

// reaching gives a module a footprint.
type reaching struct {
	module.Module
	reads traits.Reach
}

func (m reaching) Footprint() traits.Footprint {
	return traits.Footprint{Reads: m.reads, Writes: traits.System}
}

func TestConditionalTasksReadAheadUnlessTheyRunSiteCode(t *testing.T) {
	for reads, trips := range map[traits.Reach]int{traits.System: 1, traits.Anything: 2} {
		conditional := func(t *engine.Task) {
			t.Module = reaching{t.Module, reads}
			t.When = func(s engine.Scope) (bool, *engine.Unknown, diag.List) {
				if len(s.Results) == 0 {
					return false, &engine.Unknown{Reason: "uses task.first"}, nil
				}
				return true, nil, nil
			}
		}
		w := newWorld("a")
		rb := w.runbook(task("first", kv{Key: "a", Value: "1"}), task("second", kv{Key: "b", Value: "1"}, conditional))
		_, problems := w.engine(t).Plan(t.Context(), rb)
		require.Empty(t, problems)
		require.Equal(t, trips, w.trips())
	}
}
