package schedule_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/stretchr/testify/require"
)

func TestAnAnswerBelongsToRunbookClusterAndArguments(t *testing.T) {
	for name, tt := range map[string]struct {
		edit         func(*schedule.Schedule)
		asker, other schedule.Action
	}{
		"order of arguments": {func(s *schedule.Schedule) { s.Arguments = []string{"b=2", "a=1"} }, schedule.Start, schedule.Start},
		"window":             {func(s *schedule.Schedule) { s.Window = time.Hour }, schedule.Start, schedule.Start},
		"runbook":            {func(s *schedule.Schedule) { s.Runbook = "major_upgrade" }, schedule.Ask, schedule.Wait},
		"cluster":            {func(s *schedule.Schedule) { s.Cluster = "other" }, schedule.Ask, schedule.Wait},
		"argument":           {func(s *schedule.Schedule) { s.Arguments = []string{"a=1", "b=3"} }, schedule.Ask, schedule.Wait},
	} {
		for h, want := range map[schedule.Holder]schedule.Action{one: tt.asker, other: tt.other} {
			for yes, want := range map[bool]schedule.Action{true: want, false: schedule.Drop} {
				s, b := nightly(), &schedule.Board{}
				s.Approval, s.Arguments = &schedule.Approval{}, []string{"a=1", "b=2"}
				require.Equal(t, schedule.Ask, s.Decide(b, due, due, one).Action)
				q := b.Entry(s.Name).Question
				q.By, q.Yes = "ann", yes
				tt.edit(&s)
				require.Equal(t, want, s.Decide(b, due, due, h).Action, "%s, %s, approved: %t", name, h.Controller, yes)
			}
		}
	}
}

func TestControllersThatDifferAreAConflictButAnEditOfAllIsNot(t *testing.T) {
	old, edited, e := nightly(), nightly(), &schedule.Entry{}
	edited.Blackout = dates(t, "2027-12-24")
	for day, tt := range []struct {
		first, second schedule.Schedule
		reported      bool
	}{{old, old, false}, {old, edited, true}, {old, edited, true}, {edited, edited, false}, {old, old, false}} {
		at := due.AddDate(0, 0, day)
		first, second := tt.first.Observe(e, at, at, "a"), tt.second.Observe(e, at, at.Add(time.Second), "b")
		require.Equal(t, tt.reported, first || second, day)
		require.Equal(t, tt.reported, e.Conflict != nil, day)
		require.False(t, tt.first.Observe(e, at, at.Add(time.Minute), "a"), "once for each firing")
	}
}

func TestAResumedRunAmendsItsFiringAndNoOther(t *testing.T) {
	e := &schedule.Entry{}
	e.Settle(schedule.Outcome{Firing: schedule.Firing{Due: due, Run: "A", ApprovedBy: "ann"}, Status: event.Failed})
	e.Settle(schedule.Outcome{Firing: schedule.Firing{Due: due.AddDate(0, 0, 1)}, Status: event.Skipped})
	require.Equal(t, "A", e.OpenRun(due))
	e.Amend(schedule.Outcome{Firing: schedule.Firing{Run: "B"}, Status: event.Changed})
	require.Nil(t, e.Green)
	e.Amend(schedule.Outcome{Firing: schedule.Firing{Run: "A"}, Status: event.Changed})
	require.Equal(t, []schedule.Outcome{
		{Firing: schedule.Firing{Due: due, Run: "A", ApprovedBy: "ann"}, Status: event.Changed}, {Firing: schedule.Firing{Due: due.AddDate(0, 0, 1)}, Status: event.Skipped},
	}, e.History)
	require.NotNil(t, e.Green)
	require.Empty(t, e.OpenRun(due))
}

func TestTheQuestionsOfABoardWithoutAnOutboxStillCount(t *testing.T) {
	for rest, want := range map[string]schedule.Action{
		`"tries":1`: schedule.Wait, `"resend":"2027-01-10T02:10:00Z","tries":1`: schedule.Ask, `"by":"ann","yes":true,"tries":1`: schedule.Start, `"by":"ann"`: schedule.Drop,
	} {
		s, b := nightly(), &schedule.Board{}
		s.Approval = &schedule.Approval{}
		require.NoError(t, json.Unmarshal([]byte(`{"format":1,"revision":"R","schedules":{"night":{"settled":"2027-01-09T02:00:00Z",
			"question":{"due":"2027-01-10T02:00:00Z","until":"2027-01-10T06:00:00Z",`+rest+`}}}}`), b))
		require.Equal(t, want, s.Decide(b, due, due, one).Action, rest)
	}
}
