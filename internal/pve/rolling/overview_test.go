package rolling

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyTheScreenAddsADirectionToACountOfMigrations(t *testing.T) {
	p := Proof{Rounds: []Round{{Steps: []Step{{MoveOuts: 7}}}}}
	require.Contains(t, p.Overview().Rows[0], "7")
	require.NotContains(t, p.ScreenOverview().Rows[0], "7")
}
