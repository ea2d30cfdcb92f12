package schedule_test

import (
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/stretchr/testify/require"
)

func TestARejectionHoldsUntilAFiringHasRun(t *testing.T) {
	r := schedule.Rollout{
		{Schedule: schedule.Schedule{Cluster: "staging", Wave: &schedule.Wave{Name: "first"}}, Round: schedule.Round{Number: 1}},
		{Schedule: schedule.Schedule{Cluster: "east", Wave: &schedule.Wave{Name: "second", MaxParallel: 1}}},
	}
	staging := &r[0].Entry
	staging.Green = &schedule.Green{}
	staging.Settle(schedule.Outcome{Status: event.Skipped, Reason: "rejected by ann"})
	staging.SettleSkip(schedule.Outcome{Status: event.Skipped, Reason: "cluster east cannot be read"})
	staging.Settle(schedule.Outcome{Status: event.Skipped, Reason: "nobody approved the run"})
	staging.Settle(schedule.Outcome{Status: schedule.Missed})
	require.Equal(t, "the upgrade of cluster staging was rejected by ann", r.Admission(r[1], nil).Reason)

	staging.Settle(schedule.Outcome{Firing: schedule.Firing{Run: "next"}, Status: event.Changed})
	require.Empty(t, r.Admission(r[1], nil).Reason)
}
