package engine_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/plan/sitecode"
	"github.com/stretchr/testify/require"
)

func TestNothingIsReadAheadWithoutSiteCode(t *testing.T) {
	w := newWorld("a")
	rb := w.runbook(task("one", kv{Key: "x", Value: "1"}), task("two", kv{Key: "y", Value: "1"}))
	_, problems := w.engine(t).Plan(sitecode.Forbid(t.Context()), rb)
	require.Empty(t, problems)
	require.Equal(t, 2, w.trips(), "each module makes its own read")
}
