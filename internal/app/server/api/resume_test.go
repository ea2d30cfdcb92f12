package api

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/background"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/stretchr/testify/require"
)

func TestTheDoubtsOfAResumeAreAnsweredThroughTheAPI(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answers := []resume.Answer{
			{Choice: resume.ChoiceContinue, Refusal: "a check fails"},
			{Choice: resume.ChoiceStartOver, Runs: map[string][]string{"pve1": {"login"}}},
		}
		doubts := []resume.Item{{Work: "role", Host: "pve1", Old: "replica", New: "primary"}}
		c := newClient(t, func(cfg *fleet.Config) {
			start := cfg.Start
			cfg.Start = func(ctx context.Context, order background.Order) (background.Outcome, error) {
				if order.Request.Question != controller.QuestionID(doubts) {
					return background.Outcome{Exit: engine.ExitRefused, Question: &resume.DoubtError{Doubts: doubts, Answers: answers}}, nil
				}
				return start(ctx, order)
			}
		})
		run := "/runs/" + c.Finished(event.Failed)
		route := "POST " + run + "/resume"
		c.call(route, "", 409)
		question := c.get(run)["resume_question"].(object)
		require.Equal(t, "primary", question["doubts"].([]any)[0].(object)["new"])
		require.Len(t, question["answers"], 2)

		c.call(route, `{"on_doubt":"continue"}`, 400)
		c.call(route, fmt.Sprintf(`{"on_doubt":"yes","question":%q}`, question["id"]), 400)
		c.call(route, `{"on_doubt":"continue","question":"outdated"}`, 409)
		require.Empty(t, c.Orders())
		c.call(route, fmt.Sprintf(`{"on_doubt":"start-over","question":%q}`, question["id"]), 202)
		require.Equal(t, resume.ChoiceStartOver, c.Orders()[0].Request.OnDoubt)
		require.NotContains(t, c.get(run), "resume_question")
	})
}
