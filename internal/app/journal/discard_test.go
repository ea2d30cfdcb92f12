package journal

import (
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/stretchr/testify/require"
)

func TestOnlyAnAttemptWithoutEffectsIsDiscarded(t *testing.T) {
	for name, tt := range map[string]struct {
		body       event.Body
		generation int
		discarded  bool
	}{
		"only planned":       {event.StepStarted{Planning: true}, 0, true},
		"announced a change": {event.ChangeStarted{}, 0, false},
		"reached the nodes":  {event.StepStarted{}, 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			store := &Store{Dir: t.TempDir()}
			run, err := store.Create(Meta{})
			require.NoError(t, err)
			require.NoError(t, run.SaveOutputs("answer", []byte("old")))
			require.NoError(t, run.Handle(t.Context(), event.Event{Body: event.RunDone{Status: event.Failed}}))
			require.NoError(t, run.Close())
			before, err := store.Load(run.ID())
			require.NoError(t, err)

			run, _, err = store.Resume(run.ID())
			require.NoError(t, err)
			require.NoError(t, run.Update(func(m *Meta) { m.Generation = tt.generation }))
			for _, key := range []string{"answer", "answer", "added"} {
				require.NoError(t, run.SaveOutputs(key, []byte("new")))
			}
			require.NoError(t, run.Handle(t.Context(), event.Event{Body: tt.body}))
			require.NoError(t, run.Sync(t.Context()))
			run.DiscardAttempt()
			require.NoError(t, run.Close())

			after, err := store.Load(run.ID())
			require.NoError(t, err)
			if !tt.discarded {
				require.Len(t, after.Events, 2)
				return
			}
			require.Equal(t, before, after)
			require.Equal(t, "old", string(store.LoadOutputs(run.ID(), "answer")))
			require.Nil(t, store.LoadOutputs(run.ID(), "added"))
		})
	}
}
