package schedule

import (
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/stretchr/testify/require"
)

func TestARejectionHoldsUntilAFiringHasRun(t *testing.T) {
	r := Rollout{
		{Schedule: Schedule{Cluster: "staging", Wave: &Wave{Name: "first"}}, Round: Round{Number: 1}},
		{Schedule: Schedule{Cluster: "east", Wave: &Wave{Name: "second", MaxParallel: 1}}},
	}
	staging := &r[0].Entry
	staging.Green = &Green{}
	staging.Settle(Outcome{Status: event.Skipped, Reason: rejectedBy + "ann"})
	staging.SettleSkip(Outcome{Status: event.Skipped, Reason: "cluster east cannot be read"})
	staging.Settle(Outcome{Status: event.Skipped, Reason: "nobody approved the run"})
	staging.Settle(Outcome{Status: Missed})
	require.Equal(t, "the upgrade of cluster staging was rejected by ann", r.Admission(r[1], nil).Reason)

	staging.Settle(Outcome{Firing: Firing{Run: "next"}, Status: event.Changed})
	require.Empty(t, r.Admission(r[1], nil).Reason)
}
