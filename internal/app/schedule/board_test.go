package schedule

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAFullBoardFitsIntoAFileOfPmxcfs(t *testing.T) {
	b := &Board{}
	for i := range 200 * historyLength {
		b.Entry(fmt.Sprint(i % 200)).Settle(Outcome{Ended: due, Status: Missed, Reason: strings.Repeat("x", 1000)})
	}
	b.Trim()
	text, err := json.Marshal(b)
	require.NoError(t, err)
	require.Less(t, len(text), 512<<10)
	require.NotEmpty(t, b.Entry("0").History)
	require.Equal(t, due, b.Entry("0").Forgotten)
}

func TestADeadManualRunDoesNotKeepTheClusterForATakeover(t *testing.T) {
	b := &Board{}
	b.Entry("manual").Take(Claim{Firing: Firing{StartedBy: "ann"}}, due, one)
	require.Equal(t, "manual", b.Busy(due))
	require.Empty(t, b.Busy(due.Add(ClaimTTL)))
}
