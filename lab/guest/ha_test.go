package guest_test

import (
	"testing"

	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

func TestHAForcesOnlyMachinesOff(t *testing.T) {
	inCluster(t, nines(2), func(s *site) {
		s.put(1, guest.Spec{ID: 100, Running: true, Deaf: true, Options: map[string]string{"startup": "down=600"}})
		s.put(1, guest.Spec{ID: 200, Type: "lxc", Running: true, Deaf: true})
		began := s.clock.Elapsed()
		require.NoError(t, s.guests.Shutdown(s.t.Context(), "pve1", "vm:100", -1))
		require.InDelta(t, 60, (s.clock.Elapsed() - began).Seconds(), 2)
		require.Empty(t, s.guests.Where(100))

		require.ErrorContains(t, s.guests.Shutdown(s.t.Context(), "pve1", "ct:200", -1), "container did not stop")
		require.Error(t, s.guests.Migrate(s.t.Context(), "pve1", "ct:200", "pve2", false))
		require.Equal(t, []string{"pve1"}, s.guests.Where(200))
	})
}

func TestHALeavesALockedGuestRunning(t *testing.T) {
	inCluster(t, nines(2), func(s *site) {
		s.put(1, guest.Spec{ID: 100, Running: true, Lock: "backup"})
		s.put(1, guest.Spec{ID: 200, Type: "lxc", Running: true, Lock: "backup"})
		for _, sid := range []string{"vm:100", "ct:200"} {
			require.Error(t, s.guests.Shutdown(s.t.Context(), "pve1", sid, -1))
			require.Error(t, s.guests.Migrate(s.t.Context(), "pve1", sid, "pve2", false))
			require.True(t, s.guests.Running("pve1", sid))
		}
	})
}
