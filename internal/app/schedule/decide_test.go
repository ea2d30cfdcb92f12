package schedule_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/stretchr/testify/require"
)

var (
	due        = time.Date(2027, 1, 10, 2, 0, 0, 0, time.UTC)
	one, other = schedule.Holder{"a@one", "1"}, schedule.Holder{"b@two", "2"}
)

func nightly() schedule.Schedule {
	return schedule.Schedule{Name: "night", Cron: "0 2 * * *", Location: time.UTC, Window: 4 * time.Hour, Enabled: true}
}

func dates(t *testing.T, text string) schedule.Blackout {
	t.Helper()
	p, err := schedule.ParseDates(text, time.UTC)
	require.NoError(t, err)
	return schedule.Blackout{p}
}

func TestOneControllerClaimsAFiringAndTheOthersStandBy(t *testing.T) {
	s, b := nightly(), &schedule.Board{}
	first := s.Decide(b, due, due, one)
	require.Equal(t, schedule.Start, first.Action)
	require.Equal(t, due.Add(s.Window), first.Claim.Deadline)
	for after, want := range map[time.Duration]schedule.Action{0: schedule.Wait, schedule.RenewEvery: schedule.Wait, time.Minute: schedule.Watch, schedule.ClaimTTL: schedule.Recover} {
		require.Equal(t, want, s.Decide(b, due, due.Add(after), other).Action, after)
	}
	b.Entry(s.Name).Settle(schedule.Outcome{Firing: first.Claim.Firing, Status: event.Failed})
	require.Equal(t, schedule.Done, s.Decide(b, due, due.Add(time.Hour), other).Action)
}

func TestWhatKeepsAFiringFromStarting(t *testing.T) {
	asked := func(q schedule.Question) func(*schedule.Schedule, *schedule.Board) {
		q.Due, q.Until = due, due.Add(time.Hour)
		return func(s *schedule.Schedule, b *schedule.Board) {
			s.Approval, b.Entry(s.Name).Question = &schedule.Approval{}, &q
		}
	}
	paused := func(until time.Time) func(*schedule.Schedule, *schedule.Board) {
		return func(s *schedule.Schedule, b *schedule.Board) {
			b.Entry(s.Name).Pause = &schedule.Pause{By: "ann", Until: until}
		}
	}
	busy := func(until time.Duration) func(*schedule.Schedule, *schedule.Board) {
		return func(_ *schedule.Schedule, b *schedule.Board) {
			b.Entry("backup").Take(schedule.Claim{Firing: schedule.Firing{Due: due}}, due.Add(until), other)
		}
	}
	catchUp := func(s *schedule.Schedule, _ *schedule.Board) { s.CatchUp = true }
	for name, tt := range map[string]struct {
		setup   func(*schedule.Schedule, *schedule.Board)
		late    time.Duration
		want    schedule.Action
		outcome string
	}{
		"late, within the window": {func(*schedule.Schedule, *schedule.Board) {}, 3 * time.Hour, schedule.Start, ""},
		"after the window":        {func(*schedule.Schedule, *schedule.Board) {}, 4 * time.Hour, schedule.Drop, "missed no controller started the run in time"},
		"late without a window":   {func(s *schedule.Schedule, _ *schedule.Board) { s.Window = 0 }, time.Hour, schedule.Drop, "missed no controller started the run in time"},
		"caught up":               {catchUp, 9 * time.Hour, schedule.Start, ""},
		"caught up only once":     {catchUp, 25 * time.Hour, schedule.Drop, "missed no controller started the run in time"},
		"caught up in a blackout": {func(s *schedule.Schedule, _ *schedule.Board) { s.CatchUp, s.Blackout = true, dates(t, "2027-01-11") },
			23 * time.Hour, schedule.Drop, "skipped blackout: 2027-01-11"},
		"a blackout": {func(s *schedule.Schedule, _ *schedule.Board) { s.Blackout = dates(t, "2027-01-01..2027-01-10") },
			0, schedule.Drop, "skipped blackout: 2027-01-01..2027-01-10"},
		"a pause":              {paused(time.Time{}), 0, schedule.Drop, "skipped paused by ann"},
		"a pause that is over": {paused(due), 0, schedule.Start, ""},
		"not asked yet":        {func(s *schedule.Schedule, _ *schedule.Board) { s.Approval = &schedule.Approval{} }, 0, schedule.Ask, ""},
		"no answer yet":        {asked(schedule.Question{}), 0, schedule.Wait, ""},
		"no answer":            {asked(schedule.Question{}), time.Hour, schedule.Drop, "skipped nobody approved the run by Sun 2027-01-10 03:00 UTC"},
		"nobody was asked": {
			asked(schedule.Question{AskedBy: "ann"}), time.Hour, schedule.Drop, `missed no notify block received the approval request: add "paused" to the events of one`,
		},
		"rejected":                   {asked(schedule.Question{By: "ann"}), 0, schedule.Drop, "skipped rejected by ann"},
		"approved early":             {asked(schedule.Question{By: "ann", Yes: true}), -time.Hour, schedule.Wait, ""},
		"approved":                   {asked(schedule.Question{By: "ann", Yes: true}), 0, schedule.Start, ""},
		"another schedule runs":      {busy(0), time.Minute, schedule.Wait, ""},
		"another schedule has died":  {busy(0), 10 * time.Minute, schedule.Start, ""},
		"another one runs all night": {busy(4 * time.Hour), 4 * time.Hour, schedule.Drop, "left out a run of schedule backup was still working on the cluster"},
	} {
		t.Run(name, func(t *testing.T) {
			s, b := nightly(), &schedule.Board{}
			tt.setup(&s, b)
			d := s.Decide(b, due, due.Add(tt.late), one)
			require.Equal(t, tt.want, d.Action)
			require.Equal(t, tt.outcome, strings.TrimSpace(string(d.Outcome.Status)+" "+d.Outcome.Reason))
			require.Equal(t, tt.want == schedule.Drop, s.Decide(b, due, due.Add(tt.late), other).Action == schedule.Done)
		})
	}
}

func TestADeadRunIsNotTakenOverByDay(t *testing.T) {
	s, b := nightly(), &schedule.Board{}
	s.Decide(b, due, due, one)
	require.Empty(t, s.NoTakeover(b, due.Add(3*time.Hour), false))
	require.Empty(t, s.NoTakeover(b, due.Add(270*time.Minute), true), "a node that was begun is finished")
	require.NotEmpty(t, s.NoTakeover(b, due.Add(270*time.Minute), false))
	require.NotEmpty(t, s.NoTakeover(b, due.Add(8*time.Hour), true))
	b.Entry(s.Name).Claim.Takeovers = 3 // the limit
	require.NotEmpty(t, s.NoTakeover(b, due.Add(schedule.ClaimTTL), true))
}

func TestGreenBeginsAnewWithOtherVersionsAndEndsWithAFailure(t *testing.T) {
	e := &schedule.Entry{}
	for day, tt := range []struct {
		status   event.Status
		versions string
		since    int
	}{{event.Changed, "a", 0}, {event.OK, "a", 0}, {event.Skipped, "", 0}, {event.Changed, "b", 3}, {event.Deferred, "", -1}, {event.OK, "b", 5}} {
		e.Settle(schedule.Outcome{Ended: due.AddDate(0, 0, day), Status: tt.status, Versions: tt.versions})
		if tt.since < 0 {
			require.Nil(t, e.Green)
			continue
		}
		require.Equal(t, due.AddDate(0, 0, tt.since), e.Green.Since, day)
	}
}
