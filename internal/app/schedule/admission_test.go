package schedule_test

import (
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/stretchr/testify/assert"
)

func TestTheStageOfACluster(t *testing.T) {
	for states, want := range map[string]schedule.Stage{ // of east
		"done":                schedule.Waiting,
		"done, running":       schedule.Running,
		"done, failed":        schedule.Failed,
		"done, silent":        schedule.Unknown,
		"done, done":          schedule.Upgraded,
		"silent, done":        schedule.Waiting, // the first wave may be a round ahead
		"silent began2, done": schedule.Upgraded,
	} {
		r := inRoundTwo(states)
		assert.Equal(t, want, r.Stage(r[1]), states)
	}
}

func TestWhoMayStart(t *testing.T) {
	const staging, east, last = 0, 1, 3
	for name, c := range map[string]struct {
		states  string
		cluster int
		chosen  []string
		round   int
		reason  string
	}{
		"the first round":         {"behind, behind, behind, behind", staging, nil, 1, ""},
		"a later wave before it":  {"behind, behind, behind, behind", east, nil, 0, "wave first must be upgraded first"},
		"a new round":             {"done, done, done, done", staging, nil, 3, ""},
		"a new round too early":   {"done, done", staging, nil, 2, "the later waves have not installed this cluster's package versions yet"},
		"after half of a wave":    {"done, done", last, nil, 2, "wave second must be upgraded first"},
		"after all of it":         {"done, done, done", last, nil, 2, ""},
		"a person skips no wave":  {"done", last, []string{"last"}, 2, "wave second must be upgraded first"},
		"the first wave repeats":  {"failed", staging, nil, 2, ""},
		"a person repeats":        {"done, failed", east, []string{"east"}, 2, ""},
		"trouble two waves ahead": {"done unwell, done, done", last, nil, 2, "unwell"},
		"a firing does not repeat": {
			"done, failed", east, nil, 2, "the cluster's upgrade did not succeed, and will not be retried before the next round",
		},
	} {
		r := inRoundTwo(c.states)
		turn := r.Admission(r[c.cluster], c.chosen)
		assert.Equal(t, c.reason, turn.Reason, name)
		assert.Equal(t, c.round, turn.Round, name)
	}
}

func TestARejectionHoldsLaterWavesUntilARun(t *testing.T) {
	rejected := schedule.Outcome{Status: event.Skipped, Reason: "rejected by ann"}
	var ran schedule.Outcome
	ran.Run = "r"
	for name, c := range map[string]struct {
		history []schedule.Outcome
		want    schedule.Cause
	}{
		"rejected":      {[]schedule.Outcome{ran, rejected}, schedule.Rejected},
		"skipped since": {[]schedule.Outcome{rejected, {Status: event.Skipped}}, schedule.Rejected},
		"run since":     {[]schedule.Outcome{rejected, ran}, schedule.NoHold},
	} {
		r := inRoundTwo("done")
		r[0].History = c.history
		assert.Equal(t, c.want, r.Hold(r[1], nil).Cause, name)
	}
}

func TestAnEarlierSuccessDoesNotCountInANewRound(t *testing.T) {
	var b schedule.Board
	b.Entry("upgrade").Green = &schedule.Green{}
	round := schedule.Round{Number: 2, Entered: due, Token: "t"}
	b.Enter("upgrade", round)
	assert.Equal(t, round, b.Round("upgrade"))
	assert.Nil(t, b.Entry("upgrade").Green)
}
