package journal

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/stretchr/testify/require"
)

func TestABurstReachesTheFileBeforeAnybodyReliesOnIt(t *testing.T) {
	for name, then := range map[string]func(*Run) error{
		"sync":    func(r *Run) error { return r.Sync(t.Context()) },
		"close":   (*Run).Close,
		"command": func(r *Run) error { return r.Handle(t.Context(), event.Event{Body: event.CommandRan{}}) },
		"result":  func(r *Run) error { return r.Handle(t.Context(), event.Event{Body: event.ChangeDone{}}) },
		"failure": func(r *Run) error { return r.Handle(t.Context(), event.Event{Body: event.HostDone{Error: "no"}}) },
		"mirror": func(r *Run) error {
			_, err := r.ReadAt(make([]byte, r.Size()), 0)
			return err
		},
	} {
		run, err := (&Store{Dir: t.TempDir()}).Create(Meta{})
		require.NoError(t, err)
		for range 3 {
			require.NoError(t, run.Handle(t.Context(), event.Event{Body: event.ChangeStarted{}}))
		}
		require.NoError(t, then(run), name)
		text, err := os.ReadFile(run.file.Name())
		require.NoError(t, err)
		require.Equal(t, 3, strings.Count(string(text), "change_started"), name)
		require.Len(t, text, int(run.Size()), name)
		require.NoError(t, run.Close())
	}
}

func TestAChangeThatCannotBeWrittenFailsAtSync(t *testing.T) {
	run, err := (&Store{Dir: t.TempDir()}).Create(Meta{})
	require.NoError(t, err)
	require.NoError(t, run.file.Close())
	run.file, err = os.Open(run.file.Name()) // can be flushed, but not written
	require.NoError(t, err)
	require.NoError(t, run.Handle(t.Context(), event.Event{Body: event.ChangeStarted{}}))
	require.ErrorIs(t, run.Sync(t.Context()), syscall.EBADF)
	require.Zero(t, run.Size())
	require.ErrorIs(t, run.Handle(t.Context(), event.Event{Body: event.ChangeStarted{}}), syscall.EBADF)
	require.NoError(t, run.Close())
}
