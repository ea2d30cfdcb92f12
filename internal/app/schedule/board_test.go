package schedule_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/stretchr/testify/require"
)

func TestAFullBoardFitsIntoAFileOfPmxcfs(t *testing.T) {
	b := &schedule.Board{}
	for i := range 4000 {
		b.Entry(fmt.Sprint(i % 200)).Settle(schedule.Outcome{Ended: due, Status: schedule.Missed, Reason: strings.Repeat("x", 1000)})
	}
	b.Trim()
	text, err := json.Marshal(b)
	require.NoError(t, err)
	require.Less(t, len(text), 512<<10)
	require.NotEmpty(t, b.Entry("0").History)
	require.Equal(t, due, b.Entry("0").Forgotten)
}

func TestADeadManualRunDoesNotKeepTheClusterForATakeover(t *testing.T) {
	b := &schedule.Board{}
	b.Entry("manual").Take(schedule.Claim{Firing: schedule.Firing{StartedBy: "ann"}}, due, one)
	require.Equal(t, "manual", b.Busy(due))
	require.Empty(t, b.Busy(due.Add(schedule.ClaimTTL)))
}
