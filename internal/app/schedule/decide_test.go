package schedule

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/stretchr/testify/require"
)

var (
	due        = time.Date(2027, 1, 10, 2, 0, 0, 0, time.UTC)
	one, other = Holder{"a@one", "1"}, Holder{"b@two", "2"}
)

func nightly() Schedule {
	return Schedule{Name: "night", Cron: "0 2 * * *", Location: time.UTC, Window: 4 * time.Hour, Enabled: true}
}

func dates(t *testing.T, text string) Blackout {
	t.Helper()
	p, err := ParseDates(text, time.UTC)
	require.NoError(t, err)
	return Blackout{p}
}

func TestOneControllerClaimsAFiringAndTheOthersStandBy(t *testing.T) {
	s, b := nightly(), &Board{}
	first := s.Decide(b, due, due, one)
	require.Equal(t, Start, first.Action)
	require.Equal(t, due.Add(s.Window), first.Claim.Deadline)
	for after, want := range map[time.Duration]Action{0: Wait, RenewEvery: Wait, time.Minute: Watch, ClaimTTL: Recover} {
		require.Equal(t, want, s.Decide(b, due, due.Add(after), other).Action, after)
	}
	b.Entry(s.Name).Settle(Outcome{Firing: first.Claim.Firing, Status: event.Failed})
	require.Equal(t, Done, s.Decide(b, due, due.Add(time.Hour), other).Action)
}

func TestWhatKeepsAFiringFromStarting(t *testing.T) {
	asked := func(q Question) func(*Schedule, *Board) {
		q.Due, q.Until = due, due.Add(time.Hour)
		return func(s *Schedule, b *Board) { s.Approval, b.Entry(s.Name).Question = &Approval{}, &q }
	}
	paused := func(until time.Time) func(*Schedule, *Board) {
		return func(s *Schedule, b *Board) { b.Entry(s.Name).Pause = &Pause{By: "ann", Until: until} }
	}
	busy := func(until time.Duration) func(*Schedule, *Board) {
		return func(_ *Schedule, b *Board) {
			b.Entry("backup").Take(Claim{Firing: Firing{Due: due}}, due.Add(until), other)
		}
	}
	catchUp := func(s *Schedule, _ *Board) { s.CatchUp = true }
	for name, tt := range map[string]struct {
		setup   func(*Schedule, *Board)
		late    time.Duration
		want    Action
		outcome string
	}{
		"late, within the window": {func(*Schedule, *Board) {}, 3 * time.Hour, Start, ""},
		"after the window":        {func(*Schedule, *Board) {}, 4 * time.Hour, Drop, "missed no controller started the run in time"},
		"late without a window":   {func(s *Schedule, _ *Board) { s.Window = 0 }, time.Hour, Drop, "missed no controller started the run in time"},
		"caught up":               {catchUp, 9 * time.Hour, Start, ""},
		"caught up only once":     {catchUp, 25 * time.Hour, Drop, "missed no controller started the run in time"},
		"caught up in a blackout": {func(s *Schedule, _ *Board) { s.CatchUp, s.Blackout = true, dates(t, "2027-01-11") },
			23 * time.Hour, Drop, "skipped blackout: 2027-01-11"},
		"a blackout": {func(s *Schedule, _ *Board) { s.Blackout = dates(t, "2027-01-01..2027-01-10") },
			0, Drop, "skipped blackout: 2027-01-01..2027-01-10"},
		"a pause":              {paused(time.Time{}), 0, Drop, "skipped paused by ann"},
		"a pause that is over": {paused(due), 0, Start, ""},
		"not asked yet":        {func(s *Schedule, _ *Board) { s.Approval = &Approval{} }, 0, Ask, ""},
		"no answer yet":        {asked(Question{}), 0, Wait, ""},
		"no answer":            {asked(Question{}), time.Hour, Drop, "skipped nobody approved the run by Sun 2027-01-10 03:00 UTC"},
		"nobody was asked": {
			asked(Question{AskedBy: "ann"}), time.Hour, Drop, `missed no notify block received the approval request: add "paused" to the events of one`,
		},
		"rejected":                   {asked(Question{By: "ann"}), 0, Drop, "skipped rejected by ann"},
		"approved early":             {asked(Question{By: "ann", Yes: true}), -time.Hour, Wait, ""},
		"approved":                   {asked(Question{By: "ann", Yes: true}), 0, Start, ""},
		"another schedule runs":      {busy(0), time.Minute, Wait, ""},
		"another schedule has died":  {busy(0), 10 * time.Minute, Start, ""},
		"another one runs all night": {busy(4 * time.Hour), 4 * time.Hour, Drop, "left out a run of schedule backup was still working on the cluster"},
	} {
		t.Run(name, func(t *testing.T) {
			s, b := nightly(), &Board{}
			tt.setup(&s, b)
			d := s.Decide(b, due, due.Add(tt.late), one)
			require.Equal(t, tt.want, d.Action)
			require.Equal(t, tt.outcome, strings.TrimSpace(string(d.Outcome.Status)+" "+d.Outcome.Reason))
			require.Equal(t, tt.want == Drop, s.Decide(b, due, due.Add(tt.late), other).Action == Done)
		})
	}
}

func TestADeadRunIsNotTakenOverByDay(t *testing.T) {
	s, b := nightly(), &Board{}
	s.Decide(b, due, due, one)
	require.Empty(t, s.NoTakeover(b, due.Add(3*time.Hour), false))
	require.Empty(t, s.NoTakeover(b, due.Add(270*time.Minute), true), "a node that was begun is finished")
	require.NotEmpty(t, s.NoTakeover(b, due.Add(270*time.Minute), false))
	require.NotEmpty(t, s.NoTakeover(b, due.Add(8*time.Hour), true))
	b.Entry(s.Name).Claim.Takeovers = maxTakeovers
	require.NotEmpty(t, s.NoTakeover(b, due.Add(ClaimTTL), true))
}

func TestGreenBeginsAnewWithOtherVersionsAndEndsWithAFailure(t *testing.T) {
	e := &Entry{}
	for day, tt := range []struct {
		status   event.Status
		versions string
		since    int
	}{{event.Changed, "a", 0}, {event.OK, "a", 0}, {event.Skipped, "", 0}, {event.Changed, "b", 3}, {event.Deferred, "", -1}, {event.OK, "b", 5}} {
		e.Settle(Outcome{Ended: due.AddDate(0, 0, day), Status: tt.status, Versions: tt.versions})
		if tt.since < 0 {
			require.Nil(t, e.Green)
			continue
		}
		require.Equal(t, due.AddDate(0, 0, tt.since), e.Green.Since, day)
	}
}
