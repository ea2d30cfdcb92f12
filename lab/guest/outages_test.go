package guest_test

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

func TestOutagesAreMeasured(t *testing.T) {
	inCluster(t, nines(2), func(s *site) {
		s.put(1, guest.Spec{ID: 100, MemoryMiB: 128, Running: true})
		s.put(1, guest.Spec{ID: 101})
		require.Empty(t, s.guests.Outages())

		s.must(1, "qm migrate 100 pve2 --online")
		s.must(2, "qm stop 100; sleep 60; qm start 100")
		_, err := s.guests.Host("pve2").Befall("100", guest.IOError)
		require.NoError(t, err)
		s.must(2, "sleep 30")
		s.guests.Recover(100, guest.IOError)
		require.NoError(t, s.guests.Host("pve2").Crash(100))
		s.must(2, "sleep 10")

		want := []guest.Outage{
			{Node: "pve1"},
			{Node: "pve2", Duration: 62 * time.Second},
			{Node: "pve2", Duration: 30 * time.Second},
			{Node: "pve2", Duration: 10 * time.Second, Ongoing: true},
		}
		got := s.guests.Outages()
		require.Len(t, got, len(want))
		for i, o := range got {
			require.Equal(t, 100, o.Guest)
			require.Equal(t, want[i].Node, o.Node)
			require.Equal(t, want[i].Ongoing, o.Ongoing)
			require.InDelta(t, want[i].Duration.Seconds(), o.Duration.Seconds(), 2)
		}
	})
}
