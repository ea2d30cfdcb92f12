package journal

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAResumedRunDropsTheQuestionOfItsKilledProcess(t *testing.T) {
	s := &Store{Dir: t.TempDir()}
	run, err := s.Create(Meta{Command: "apply"})
	require.NoError(t, err)
	require.NoError(t, writeJSON(run.Dir(), questionFile, Question{Number: 1, PID: 7}))
	require.NoError(t, run.Close())

	run, _, err = s.Resume(run.ID())
	require.NoError(t, err)
	_, waits := s.Waiting(run.ID())
	require.False(t, waits)
	require.NoError(t, run.Close())
}
