package schedule_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/stretchr/testify/require"
)

var approvedDue = time.Date(2027, 1, 10, 2, 0, 0, 0, time.UTC)

func approvedSchedule(name, runbook string) schedule.Schedule {
	return schedule.Schedule{
		Name: name, Runbook: runbook, Cluster: "prod", Enabled: true, Cron: "0 2 * * *", Location: time.UTC,
		Approval: &schedule.Approval{Before: time.Hour}, Settings: &schedule.Settings{Fingerprints: map[string]string{"var.size": "1"}},
	}
}

func boardWithOld(t *testing.T, entry string) *schedule.Board {
	t.Helper()
	b := &schedule.Board{}
	require.NoError(t, json.Unmarshal([]byte(`{"format":1,"schedules":{"old":`+entry+`}}`), b))
	return b
}

func TestStoredPausesFollowARename(t *testing.T) {
	site := []schedule.Schedule{approvedSchedule("new", "up"), approvedSchedule("used", "up"), approvedSchedule("other", "backup")}
	for entry, want := range map[string][]string{
		`{"pause":{"by":"ann"},"pause_scope":{"work":"up","except":["used"]}}`:   {"new"},
		`{"pause":{"by":"ann"},"pause_scope":{"work":"up"}}`:                     {"new", "used"},
		`{"pause":{"by":"ann"},"pause_scope":{"work":"drift of up"}}`:            nil,
		`{"pause":{"by":"ann"},"definitions":{"c":{"text":"up on prod; at 2"}}}`: {"new"},
		`{"pause":{"by":"ann"}}`:                                {"new", "other"},
		`{"pause":{"by":"ann","until":"2027-01-01T00:00:00Z"}}`: nil,
	} {
		b := boardWithOld(t, entry)
		b.SetDrift("new", "{}")
		b.Entry("used").Settled = approvedDue.AddDate(0, 0, -1)
		b.FollowRenames(site, approvedDue)
		var paused []string
		for _, s := range site {
			if b.Entry(s.Name).Pause != nil {
				paused = append(paused, s.Name)
			}
		}
		require.Equal(t, want, paused, entry)
		require.NotNil(t, b.Entry("old").Pause, "a controller with the old files stays paused")

		b.SetPause(site[0], site, nil)
		b.FollowRenames(site, approvedDue)
		require.Nil(t, b.Entry("new").Pause, entry)
	}
}

func TestAnswersFollowARename(t *testing.T) {
	old, renamed := approvedSchedule("old", "up"), approvedSchedule("new", "up")
	early, h := approvedDue.Add(-time.Hour), schedule.Holder{Controller: "c"}
	for yes, want := range map[bool]schedule.Action{true: schedule.Start, false: schedule.Drop} {
		b := &schedule.Board{}
		old.Decide(b, approvedDue, early, h)
		q := b.Entry("old").Question
		q.By, q.Yes = "ann", yes
		old.Decide(b, approvedDue, early, h)
		b.FollowRenames([]schedule.Schedule{renamed}, early)
		require.Equal(t, want, renamed.Decide(b, approvedDue, approvedDue, h).Action)
		b.FollowRenames([]schedule.Schedule{old}, approvedDue)
		require.Nil(t, b.Entry("old").Question, "the answer counts once")
	}
}

func TestStoredApprovalsHoldForTheirSettings(t *testing.T) {
	const approval = `{"definitions":{"c":{"at":"2027-01-10T01:00:00Z"}},"question":{"due":"2027-01-10T02:00:00Z",
		"until":"2027-01-10T03:00:00Z","by":"ann","yes":true,"terms":"up on prod","asked_by":"c"}`
	for name, tt := range map[string]struct {
		settings     string
		edited       time.Duration // before the run
		asker, other schedule.Action
	}{
		"same":                    {`,"asked_settings":{"var.size":"1"}`, 0, schedule.Start, schedule.Start},
		"changed":                 {`,"asked_settings":{"var.size":"2"}`, 2 * time.Hour, schedule.Ask, schedule.Wait},
		"removed":                 {`,"asked_settings":{"var.size":"1","gate.db":"1"}`, 0, schedule.Ask, schedule.Wait},
		"earlier release":         {"", 2 * time.Hour, schedule.Start, schedule.Start},
		"earlier release, edited": {"", time.Minute, schedule.Ask, schedule.Wait},
	} {
		s := approvedSchedule("old", "up")
		s.Settings.Edited = approvedDue.Add(-tt.edited)
		for controller, want := range map[string]schedule.Action{"c": tt.asker, "d": tt.other} {
			b := boardWithOld(t, approval+tt.settings+"}")
			require.Equal(t, want, s.Decide(b, approvedDue, approvedDue, schedule.Holder{Controller: controller}).Action, name)
		}
		b := boardWithOld(t, approval+tt.settings+`,"claim":{"due":"2027-01-10T02:00:00Z","expires":"2027-01-10T02:00:00Z"}}`)
		require.Equal(t, tt.asker == schedule.Start, s.NoTakeover(b, approvedDue, false) == "", name)
	}
}

func TestAControllerWithOtherSettingsLeavesTheRequestOpen(t *testing.T) {
	s, b := approvedSchedule("old", "up"), &schedule.Board{}
	s.Decide(b, approvedDue, approvedDue, schedule.Holder{Controller: "c"})
	s.Settings = &schedule.Settings{}
	require.Equal(t, schedule.Wait, s.Decide(b, approvedDue, approvedDue, schedule.Holder{Controller: "d"}).Action)
	require.Nil(t, b.Entry("old").Obstacle)
}

func TestSitesThatShareAClusterKeepTheirOwnPauses(t *testing.T) {
	ours := []schedule.Schedule{approvedSchedule("ours", "up")}
	theirs := []schedule.Schedule{approvedSchedule("ran", "up"), approvedSchedule("checked", "up"), approvedSchedule("new", "up")}
	b := &schedule.Board{}
	b.Entry("ran").Settled = approvedDue
	b.SetSuccess("checked", schedule.Success{Timing: "daily"})
	b.SetPause(ours[0], ours, &schedule.Pause{By: "ann"})
	b.FollowRenames(theirs, approvedDue)
	require.Nil(t, b.Entry("ran").Pause)
	require.Nil(t, b.Entry("checked").Pause)
	require.NotNil(t, b.Entry("new").Pause, "at the same time, the board cannot distinguish this from a rename")
	b.SetPause(theirs[2], theirs, nil)
	b.FollowRenames(theirs, approvedDue)
	require.Nil(t, b.Entry("new").Pause)
	require.NotNil(t, b.Entry("ours").Pause)
}

func TestANewScheduleOfAnotherSiteInheritsNoPause(t *testing.T) {
	declared := func(name, folder, cron string, formerly ...string) []schedule.Schedule {
		s := approvedSchedule(name, "up")
		s.Folder, s.Cron, s.Formerly = folder, cron, formerly
		return []schedule.Schedule{s}
	}
	const night, noon = "0 2 * * *", "0 12 * * *"
	ours := declared("old", "infra", night)
	for name, c := range map[string]struct {
		site   []schedule.Schedule
		paused bool
	}{
		"another site":                 {declared("new", "databases", noon), false},
		"renamed, in another checkout": {declared("new", "checkout", night), true},
		"renamed and moved":            {declared("new", "infra", noon), true},
		"a controller that saw it":     {declared("new", "timer", noon), true},
		"a timer that knows the name":  {declared("new", "checkout", noon, "old"), true},
	} {
		set := &schedule.Board{}
		set.SetPause(ours[0], ours, &schedule.Pause{By: "ann"})
		stored := boardWithOld(t, `{"pause":{"by":"ann"},"pause_scope":{"work":"up","traits":["at \"0 2 * * *\" UTC","in infra"]}}`)
		for _, b := range []*schedule.Board{set, stored} {
			b.FollowRenames(declared("old", "timer", night), approvedDue)
			b.FollowRenames(c.site, approvedDue)
			require.Equal(t, c.paused, b.Entry("new").Pause != nil, name)
		}
	}
}

func TestStoredPauseOfAKnownFormerName(t *testing.T) {
	s := approvedSchedule("new", "renamed")
	s.Formerly = []string{"old"}
	for list, paused := range map[string]bool{"except": true, "resumed": false} {
		b := boardWithOld(t, `{"pause":{"by":"ann"},"pause_scope":{"work":"up","`+list+`":["new"]}}`)
		b.FollowRenames([]schedule.Schedule{s}, approvedDue)
		require.Equal(t, paused, b.Entry("new").Pause != nil, list)
		require.Equal(t, paused, b.Entry("old").Pause != nil, list)
	}
}

func TestStoredApprovalOfWaves(t *testing.T) {
	for stored, want := range map[string]schedule.Cause{
		`{}`: schedule.NoHold,
		`{"approved@w.a":{"pause":{"reason":"{\"b\":\"1\"}"}}}`: schedule.NoHold,
		`{"approved@w.a":{"pause":{"reason":"{\"b\":\"2\"}"}}}`: schedule.Unapproved,
		`{"approved@w.a":{"pause":{"reason":"{\"a\":\"1\"}"}}}`: schedule.Unapproved,
		`{"approved@w.a":{"pause":{"reason":"damaged"}}}`:       schedule.Unapproved,
	} {
		b := boardWith(t, stored)
		r := schedule.Rollout{
			{Schedule: schedule.Schedule{Cluster: "a", Wave: &schedule.Wave{}}, Approved: b.Approved("w.a")},
			{Schedule: schedule.Schedule{Cluster: "b", Wave: &schedule.Wave{}}},
		}
		require.Equal(t, want, r.ApprovalHold(r[1], "1").Cause, stored)
	}
}

func TestAScheduleInUseTakesNoAnswerOfAnotherSite(t *testing.T) {
	for _, yes := range []bool{true, false} {
		b := &schedule.Board{}
		b.Entry("theirs").Settled = approvedDue.AddDate(0, 0, -1)
		approvedSchedule("ours", "up").Decide(b, approvedDue, approvedDue, schedule.Holder{Controller: "c"})
		q := b.Entry("ours").Question
		q.By, q.Yes = "ann", yes
		b.FollowRenames([]schedule.Schedule{approvedSchedule("theirs", "up")}, approvedDue)
		require.Nil(t, b.Entry("theirs").Question)
		require.Equal(t, q, b.Entry("ours").Question)
	}
}
