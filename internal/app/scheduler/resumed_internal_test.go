package scheduler

import (
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/stretchr/testify/require"
)

func TestAnInterruptedRunThatWasRolledBackHasFailed(t *testing.T) {
	fate := rollbacks.Fate{{Run: "01B", Hosts: []string{"pve1"}, Finished: true}}
	o, ended := resumedOutcome(&journal.Record{Info: journal.Info{State: journal.Interrupted, Rollbacks: fate}})
	require.True(t, ended)
	require.Equal(t, event.Failed, o.Status)
	require.Equal(t, "run 01B rolled back the update on pve1", o.Reason)
}
