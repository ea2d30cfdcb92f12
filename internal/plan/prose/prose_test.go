package prose

import (
	"testing"

	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/stretchr/testify/require"
)

func TestStoredUndoSummariesShowWhetherTheUndoIsComplete(t *testing.T) {
	require.Equal(t, "reverted: unset noout", UndoOutcome("unset noout", ""))
	require.Equal(t, "not completed: move vm 104 back (see the warning)", UndoOutcome("move vm 104 back (not in full)", reasons.IncompleteUndo))
}
