package schedule

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/stretchr/testify/require"
)

// inRoundTwo has the waves [staging], [east, west] and [last]. All have passed round 1. states has words for each
// cluster, with commas between the clusters.
func inRoundTwo(states string) (r Rollout) {
	second := &Wave{Name: "second", MaxParallel: 1}
	waves := []*Wave{{Name: "first", Soak: time.Hour, MaxParallel: 1}, second, second, {Name: "third", MaxParallel: 1}}
	crash := []incident.Incident{{Name: "boot:pve1@1"}}
	for i, name := range []string{"staging", "east", "west", "last"} {
		m := Member{Schedule: Schedule{Cluster: name, Wave: waves[i], Enabled: true, Location: time.UTC}, Now: due}
		m.Round.Number, m.Green = 1, &Green{}
		for _, word := range strings.Fields(strings.Split(states+",,,", ",")[i]) {
			map[string]func(){
				"done":     func() { m.Round.Number = 2 },
				"behind":   func() { m.Round.Number, m.Green = 0, nil },
				"soaking":  func() { m.Round.Number, m.Green.Since = 2, due },
				"running":  func() { m.Take(Claim{Firing: Firing{Run: "r"}}, due, one) },
				"failed":   func() { m.Round.Number, m.Green, m.History = 2, nil, []Outcome{{Status: event.Failed}} },
				"silent":   func() { m.ReadError, m.Round, m.Green = "timeout", Round{}, nil },
				"began1":   func() { m.BegunRound = new(1) },
				"began2":   func() { m.BegunRound = new(2) },
				"incident": func() { m.Incidents, m.SoakRound = crash, m.Round.Number },
				"stopped":  func() { m.StoppingIncidents = crash },
				"unwell":   func() { m.HealthProblem = "unwell" },
				"stale":    func() { m.Stale = "stale" },
				"paused":   func() { m.Pause = &Pause{By: "ann"} },
				"disabled": func() { m.Enabled = false },
			}[word]()
		}
		r = append(r, m)
	}
	return r
}

func TestWhatHoldsACluster(t *testing.T) {
	for states, want := range map[string]Cause{ // for west
		"done":                         NoHold,
		"soaking incident":             HasIncidents,
		"done incident":                HasIncidents,
		"done, done incident":          HasIncidents,
		"done, incident":               NoHold, // west has that update already
		"done, incident, behind":       HasIncidents,
		"done, stopped":                HasIncidents,
		"done,,, stopped":              NoHold,
		"failed":                       HasFailed,
		"done, failed":                 HasFailed,
		"done unwell":                  Unhealthy,
		"done stale":                   Changed,
		"silent":                       Unreadable,
		"done, silent":                 Unreadable,
		"done, silent began1":          NoHold,
		"done, silent began2":          Unreadable,
		"done, silent began1, behind":  Unreadable,
		"done, paused":                 NoHold,
		"done paused":                  NoHold,
		"behind paused, behind,behind": Paused,
		"behind disabled,,behind":      Disabled,
	} {
		r := inRoundTwo(states)
		turn := r.Admission(r[2], nil)
		require.Equal(t, want, turn.Hold.Cause, states)
		require.Equal(t, want == NoHold, turn.Reason == "", states)
	}
}

func TestWhatAClusterWaitsFor(t *testing.T) {
	for states, want := range map[string]Admission{ // for west
		"done running":  {Reason: "wave first must be upgraded first", WaitsForRuns: true},
		"done, running": {Reason: "other clusters of wave second are being upgraded", WaitsForRuns: true},
		"done,, done":   {Reason: "the cluster already has the package versions of wave first"},
		"soaking": {
			Reason: "wave first soaks until " + due.Add(time.Hour).UTC().Format(TimeLayout), SoakEnd: due.Add(time.Hour),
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
		require.Equal(t, strings.Fields(want), lists.Map(left, func(m Member) string { return m.Cluster }), states)
	}
}

func TestEveryWaitEnds(t *testing.T) {
	silent := Admission{Hold: Hold{Cause: Unreadable}}
	for name, c := range map[string]struct {
		WaitPolicy
		turn Admission
		want time.Duration
	}{
		"a run that never ends":  {turn: Admission{WaitsForRuns: true}, want: LongestWait},
		"the same in a window":   {WaitPolicy{Window: due.Add(time.Hour)}, Admission{WaitsForRuns: true}, time.Hour},
		"no window, in a zone":   {WaitPolicy{Window: time.Time{}.Local()}, Admission{WaitsForRuns: true}, LongestWait},
		"a long soak":            {turn: Admission{SoakEnd: due.Add(2 * time.Hour)}},
		"a node that may boot":   {WaitPolicy{Unattended: true}, silent, bootWithin},
		"the same with a person": {turn: silent},
		"an incident":            {WaitPolicy{Unattended: true}, Admission{Hold: Hold{Cause: HasIncidents}}, 0},
	} {
		c.Began = due
		var waited time.Duration
		for pause := c.Pause(c.turn, due); pause > 0 && waited <= LongestWait; pause = c.Pause(c.turn, due.Add(waited)) {
			waited += pause
		}
		require.Equal(t, c.want, waited, name)
	}
}
