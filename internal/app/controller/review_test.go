package controller

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/stretchr/testify/require"
)

func TestOnlyANewObstacleAndTheEndOfTheLastAreNews(t *testing.T) {
	b := schedule.Board{Schedules: map[string]*schedule.Entry{}}
	now := time.Unix(1e9, 0)
	for _, hour := range []struct{ problems, news string }{
		{"busy:pve1:vzdump", ""},
		{"guest:ct1 guest:ct2", "refused"},
		{"offline:pve2", "refused"},
		{"guest:ct1 guest:ct2", ""}, // their node was off
		{"guest:ct1", ""},
		{"", "ready again"},
		{"guest:ct1", ""}, // it comes and goes
		{"", ""},
	} {
		answer := readiness.Readiness{State: readiness.Ready}
		for name := range strings.FieldsSeq(hour.problems) {
			answer.Problems = append(answer.Problems, &module.Refusal{Problem: name})
		}
		if len(answer.Problems) > 0 {
			answer.State = readiness.Blocked
		}
		now = now.Add(time.Hour)
		known, err := b.Conditions()
		require.NoError(t, err)
		news := b.Observe(obstacleConditions(answer, known), now)
		require.Len(t, news, min(len(hour.news), 1), hour)
		require.Contains(t, strings.Join(news, ""), hour.news)
	}
}
