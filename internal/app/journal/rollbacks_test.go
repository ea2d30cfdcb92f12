package journal

import (
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/stretchr/testify/require"
)

func TestARollbackMayBeImportedBeforeItsUpgrade(t *testing.T) {
	s := &Store{Dir: t.TempDir()}
	back := event.Fold([]event.Event{
		{Host: "pve1", Body: rollbacks.Restoring{Upgrades: []string{storedID, "../outside"}}},
		{Body: event.RunDone{Status: event.Changed}},
	})
	require.NoError(t, s.Import(Meta{ID: "01JD8X3V5E7QK2M9T4B6N0PRX0"}, nil, back))
	require.NoError(t, s.Import(Meta{ID: storedID}, nil, event.History{}))
	info, err := s.Info(storedID)
	require.NoError(t, err)
	require.Equal(t, "rolled back", info.RollbackLabel())
	require.NoDirExists(t, s.Dir+"/outside")
}
