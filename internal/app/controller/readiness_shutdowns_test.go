package controller

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/stretchr/testify/require"
)

// Each letter is an hourly check of one guest: it (s)tops, (m)oves, is (o)ff, is (b)locked, is (d)eleted, or the check has
// no plan (?). With +, the guest still stops two days later. A ! marks a notification.
func TestAShutdownIsNewsOnce(t *testing.T) {
	fates := map[rune]rolling.Fate{'s': rolling.StopsIt, '+': rolling.StopsIt, 'm': rolling.Moves, 'o': rolling.Stays, 'b': rolling.Blocked}
	for checks, want := range map[string]string{
		"sss":       "...",
		"?ss":       "...",
		"dss":       ".!.",
		"msmsmsms":  ".!.!.!.!",
		"ms?sbs":    ".!....",
		"s+bs":      "....",
		"s+os":      "...!",
		"s+ds":      "...!",
		"bs":        ".!",
		"osososos":  ".!......",
		"smsdsmmms": "..!.....!",
	} {
		var board schedule.Board
		now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
		got := ""
		for _, check := range checks {
			now = now.Add(time.Hour)
			if check == '+' {
				now = now.AddDate(0, 0, 2)
			}
			answer := readiness.Readiness{Schedule: "weekly", State: readiness.Ready}
			step := rolling.Step{}
			if fate, exists := fates[check]; exists {
				step.Guests = []rolling.Plan{{ID: 100, Guest: "vm 100", Fate: fate}}
			}
			if check == 'b' {
				answer.State = readiness.Blocked
			}
			if check != '?' {
				addGuestFates(&answer, rolling.Proof{Rounds: []rolling.Round{{Steps: []rolling.Step{step}}}})
			}
			previous, err := board.Conditions()
			require.NoError(t, err)
			got += []string{".", "!"}[len(board.Observe(shutdownConditions(answer, previous), now))]
		}
		require.Equal(t, want, got, checks)
	}
}
