package journal

import (
	"os"
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/testkit/storedkit"
	"github.com/stretchr/testify/require"
)

const outputsKey = `["site/key","a",""]`

func resumed(t *testing.T, files storedkit.Files) *Run {
	t.Helper()
	files["runs/"+storedID+"/meta.json"] = `{"command":"apply"}`
	files["runs/"+storedID+"/journal.jsonl"] = ""
	s := &Store{Dir: storedkit.Folder(t, files)}
	run, _, err := s.Resume(storedID)
	require.NoError(t, err)
	return run
}

func TestStoredOutputs(t *testing.T) {
	run := resumed(t, storedkit.Files{"runs/" + storedID + "/outputs/5da8944b8ad74a49bf116e50ca2c9d2d": "text"})
	data, found := run.LoadOutputs(outputsKey)
	require.True(t, found)
	require.Equal(t, "text", string(data))
	require.NoError(t, run.Close())
}

func TestOutputsArePrivateAndEndWithASuccess(t *testing.T) {
	for status, kept := range map[event.Status]bool{event.Failed: true, event.Cancelled: true, event.Changed: false, event.OK: false} {
		run := resumed(t, storedkit.Files{})
		require.NoError(t, run.SaveOutputs(outputsKey, []byte("text")))
		info, err := os.Stat(run.outputsFile(outputsKey))
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o600), info.Mode())
		require.NoError(t, run.Handle(t.Context(), event.Event{Seq: 1, Body: event.RunDone{Status: status}}))
		require.NoError(t, run.Close())
		_, found := run.LoadOutputs(outputsKey)
		require.Equal(t, kept, found, status)
	}
}

func TestOutputsAreReplacedOrAppended(t *testing.T) {
	run := resumed(t, storedkit.Files{})
	require.NoError(t, run.AppendOutputs(outputsKey, []byte("old")))
	require.NoError(t, run.SaveOutputs(outputsKey, []byte("a")))
	require.NoError(t, run.AppendOutputs(outputsKey, []byte("b")))
	data, _ := run.LoadOutputs(outputsKey)
	require.Equal(t, "ab", string(data))
	require.NoError(t, run.Close())
}
