package records

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStoredRecord(t *testing.T) {
	require.Equal(t, "/var/lib/pxrun/runs", Dir)
	id, v, ok := parseName("01JD8X3V5E7QK2M9T4B6N0PRWZ/2.ABCDEFGHIJ.log")
	require.True(t, ok)
	require.Equal(t, version{2, "ABCDEFGHIJ"}, v)

	text, err := os.ReadFile("testdata/f61a6f3.log")
	require.NoError(t, err)
	a := assembly{id: id}
	a.add(text, func(string) bool { return true })
	require.True(t, a.complete())
	require.Equal(t, "site", a.header.Meta.Runbook)
	_, history := a.journal()
	require.Len(t, history.Pending, 1)
	require.Equal(t, []string{"true"}, history.Pending[0].Undo.Command.Argv)
}
