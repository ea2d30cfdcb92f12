package schedule_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/stretchr/testify/require"
)

// inRoundTwo has the waves [staging], [east, west] and [last]. All have passed round 1. states has words for each
// cluster, with commas between the clusters.
func inRoundTwo(states string) (r schedule.Rollout) {
	second := &schedule.Wave{Name: "second", MaxParallel: 1}
	waves := []*schedule.Wave{{Name: "first", Soak: time.Hour, MaxParallel: 1}, second, second, {Name: "third", MaxParallel: 1}}
	crash := []incident.Incident{{Name: "boot:pve1@1"}}
	for i, name := range []string{"staging", "east", "west", "last"} {
		m := schedule.Member{Schedule: schedule.Schedule{Cluster: name, Wave: waves[i], Enabled: true, Location: time.UTC}, Now: due}
		m.Round.Number, m.Green = 1, &schedule.Green{}
		for _, word := range strings.Fields(strings.Split(states+",,,", ",")[i]) {
			map[string]func(){
				"done":     func() { m.Round.Number = 2 },
				"behind":   func() { m.Round.Number, m.Green = 0, nil },
				"soaking":  func() { m.Round.Number, m.Green.Since = 2, due },
				"running":  func() { m.Take(schedule.Claim{Firing: schedule.Firing{Run: "r"}}, due, one) },
				"failed":   func() { m.Round.Number, m.Green, m.History = 2, nil, []schedule.Outcome{{Status: event.Failed}} },
				"silent":   func() { m.ReadError, m.Round, m.Green = "timeout", schedule.Round{}, nil },
				"began1":   func() { m.BegunRound = new(1) },
				"began2":   func() { m.BegunRound = new(2) },
				"incident": func() { m.Incidents, m.SoakRound = crash, m.Round.Number },
				"stopped":  func() { m.StoppingIncidents = crash },
				"unwell":   func() { m.HealthProblem = "unwell" },
				"stale":    func() { m.Stale = "stale" },
				"paused":   func() { m.Pause = &schedule.Pause{By: "ann"} },
				"disabled": func() { m.Enabled = false },
			}[word]()
		}
		r = append(r, m)
	}
	return r
}

func TestWhatHoldsACluster(t *testing.T) {
	for states, want := range map[string]schedule.Cause{ // for west
		"done":                         schedule.NoHold,
		"soaking incident":             schedule.HasIncidents,
		"done incident":                schedule.HasIncidents,
		"done, done incident":          schedule.HasIncidents,
		"done, incident":               schedule.NoHold, // west has that update already
		"done, incident, behind":       schedule.HasIncidents,
		"done, stopped":                schedule.HasIncidents,
		"done,,, stopped":              schedule.NoHold,
		"failed":                       schedule.HasFailed,
		"done, failed":                 schedule.HasFailed,
		"done unwell":                  schedule.Unhealthy,
		"done stale":                   schedule.Changed,
		"silent":                       schedule.Unreadable,
		"done, silent":                 schedule.Unreadable,
		"done, silent began1":          schedule.NoHold,
		"done, silent began2":          schedule.Unreadable,
		"done, silent began1, behind":  schedule.Unreadable,
		"done, paused":                 schedule.NoHold,
		"done paused":                  schedule.NoHold,
		"behind paused, behind,behind": schedule.Paused,
		"behind disabled,,behind":      schedule.Disabled,
	} {
		r := inRoundTwo(states)
		turn := r.Admission(r[2], nil)
		require.Equal(t, want, turn.Hold.Cause, states)
		require.Equal(t, want == schedule.NoHold, turn.Reason == "", states)
	}
}

func TestWhatAClusterWaitsFor(t *testing.T) {
	for states, want := range map[string]schedule.Admission{ // for west
		"done running":  {Reason: "wave first must be upgraded first", WaitsForRuns: true},
		"done, running": {Reason: "other clusters of wave second are being upgraded", WaitsForRuns: true},
		"done,, done":   {Reason: "the cluster already has the package versions of wave first"},
		"soaking": {
			Reason: "wave first soaks until " + due.Add(time.Hour).UTC().Format(schedule.TimeLayout), SoakEnd: due.Add(time.Hour),
		},
	} {
		r := inRoundTwo(states)
		want.Round = 2
		require.Equal(t, want, r.Admission(r[2], nil), states)
	}
}

func TestWhenARoundIsOver(t *testing.T) {
	for states, want := range map[string]struct{ firing, person bool }{
		"done":                   {false, false},
		"done, done, done, done": {true, true},
		"done stale":             {true, true},
		"done incident":          {true, false},
		"done, failed":           {true, false},
	} {
		r := inRoundTwo(states)
		require.Equal(t, want.firing, r.Over(nil), states)
		require.Equal(t, want.person, r.Over([]string{"staging", "east", "west", "last"}), states)
	}
}

func TestAClusterThatFiresReportsTheHold(t *testing.T) {
	require.Equal(t, "east", inRoundTwo("silent").Held().Blocked.Cluster)
	require.Equal(t, "west", inRoundTwo("done incident, paused").Held().Blocked.Cluster)
}

func TestOnlyAbsentClustersCanBeLeftOut(t *testing.T) {
	for states, want := range map[string]string{
		"done":                 "staging east west last",
		"done, silent, paused": "staging last",
		"done, paused stopped": "staging east west last",
		"done, paused failed":  "staging east west last",
		"silent":               "staging east west last",
	} {
		left := inRoundTwo(states).DropAbsentExcept([]string{"last"})
		require.Equal(t, strings.Fields(want), lists.Map(left, func(m schedule.Member) string { return m.Cluster }), states)
	}
}

func TestEveryWaitEnds(t *testing.T) {
	silent := schedule.Admission{Hold: schedule.Hold{Cause: schedule.Unreadable}}
	for name, c := range map[string]struct {
		schedule.WaitPolicy
		turn schedule.Admission
		want time.Duration
	}{
		"a run that never ends":  {turn: schedule.Admission{WaitsForRuns: true}, want: schedule.LongestWait},
		"the same in a window":   {schedule.WaitPolicy{Window: due.Add(time.Hour)}, schedule.Admission{WaitsForRuns: true}, time.Hour},
		"no window, in a zone":   {schedule.WaitPolicy{Window: time.Time{}.Local()}, schedule.Admission{WaitsForRuns: true}, schedule.LongestWait},
		"a long soak":            {turn: schedule.Admission{SoakEnd: due.Add(2 * time.Hour)}},
		"a node that may boot":   {schedule.WaitPolicy{Unattended: true}, silent, 15 * time.Minute},
		"the same with a person": {turn: silent},
		"an incident":            {schedule.WaitPolicy{Unattended: true}, schedule.Admission{Hold: schedule.Hold{Cause: schedule.HasIncidents}}, 0},
	} {
		c.Began = due
		var waited time.Duration
		for pause := c.Pause(c.turn, due); pause > 0 && waited <= schedule.LongestWait; pause = c.Pause(c.turn, due.Add(waited)) {
			waited += pause
		}
		require.Equal(t, c.want, waited, name)
	}
}
