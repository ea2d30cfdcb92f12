package schedule_test

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/stretchr/testify/require"
)

func zone(t testing.TB, name string) *time.Location {
	t.Helper()
	loc, err := time.LoadLocation(name)
	require.NoError(t, err)
	return loc
}

func utc(t testing.TB, text string) time.Time {
	t.Helper()
	at, err := time.Parse("2006-01-02 15:04", text)
	require.NoError(t, err)
	return at
}

func TestBothNightsOfAClockChangeFireOnce(t *testing.T) {
	for _, tt := range []struct{ zone, cron, from, want string }{
		{"Europe/Berlin", "30 2 * * *", "2027-03-27 00:00", "27 02:30+01, 28 03:00+02, 29 02:30+02"},
		{"Europe/Berlin", "30 2 * * *", "2027-10-30 00:00", "30 02:30+02, 31 02:30+02, 01 02:30+01"},
		{"Europe/Berlin", "0 2,3 * * SUN", "2027-03-27 00:00", "28 03:00+02"},
		{"America/New_York", "30 1 * * *", "2027-11-06 00:00", "06 01:30-04, 07 01:30-04, 08 01:30-05"},
		{"America/Havana", "0 0 * * *", "2026-03-07 00:00", "07 00:00-05, 08 01:00-04, 09 00:00-04"},
	} {
		s := schedule.Schedule{Cron: tt.cron, Location: zone(t, tt.zone), Enabled: true}
		var fired []string
		from := utc(t, tt.from)
		for settled, now := from, from; now.Before(from.Add(72 * time.Hour)); now = now.Add(10 * time.Minute) {
			if due, ok := s.Pending(settled, now); ok {
				require.True(t, due.Equal(now))
				settled, fired = due, append(fired, due.Format("02 15:04-07"))
			}
		}
		require.Equal(t, tt.want, strings.Join(fired, ", "), "%+v", tt)
	}
}

func TestOfManyPastFiringsTwoArePending(t *testing.T) {
	s, now := nightly(), utc(t, "2027-01-20 02:10")
	first, _ := s.Pending(utc(t, "2027-01-01 02:00"), now)
	second, _ := s.Pending(first, now)
	require.Equal(t, []time.Time{utc(t, "2027-01-19 02:00"), utc(t, "2027-01-20 02:00")}, []time.Time{first, second})
	s.Enabled = false
	_, ok := s.Pending(first, now)
	require.False(t, ok)
}

func TestABlackoutEndsTheWindow(t *testing.T) {
	s, due := nightly(), utc(t, "2026-12-23 22:00")
	require.Equal(t, utc(t, "2026-12-24 02:00"), s.Deadline(due, due.Add(time.Hour)))
	s.Window = 0
	require.True(t, s.Deadline(due, due).IsZero())
	s.Blackout = dates(t, "2026-12-24..2026-12-26")
	for _, s.Window = range []time.Duration{0, 4 * time.Hour} {
		require.Equal(t, utc(t, "2026-12-24 00:00"), s.Deadline(due, due))
	}
}

func TestUpdatesAreComparedWithTheTestedVersions(t *testing.T) {
	staging := schedule.Versions{"s1": {"pve-manager": "9.2.2", "zfs": "2.3"}}
	require.Empty(t, staging.Untested(map[string]string{"pve-manager": "9.2.2", "raid-tool": "7"}))
	require.Equal(t, []string{"zfs 2.4 (tested: 2.3)"}, staging.Untested(map[string]string{"pve-manager": "9.2.2", "zfs": "2.4"}))
	require.NotEqual(t, staging.Fingerprint(), schedule.Versions{"s1": {"pve-manager": "9.2.2", "zfs": "2.4"}}.Fingerprint())

	s := nightly()
	s.After = &schedule.After{Days: 3}
	require.Equal(t, utc(t, "2027-01-07 00:00"), s.Ready(schedule.Green{Since: utc(t, "2027-01-04 03:00")}))
}
