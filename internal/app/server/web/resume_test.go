package web

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/background"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestThePageAsksAboutTheDoubtsOfASlowResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answers := []resume.Answer{
			{Choice: resume.ChoiceContinue, Refusal: "a check fails"},
			{Choice: resume.ChoiceStartOver, Runs: map[string][]string{"pve1": {"login hunter2hunter2"}}},
		}
		doubts := []resume.Item{{Work: "role", Host: "pve1", Old: "replica", New: "<primary> hunter2hunter2", KeepsOld: true}}
		w := newWorld(t, func(cfg *fleet.Config) {
			cfg.Controller.Secrets.Add(secret.New("hunter2hunter2"))
			start := cfg.Start
			cfg.Start = func(ctx context.Context, order background.Order) (background.Outcome, error) {
				if order.Request.OnDoubt != "" {
					return start(ctx, order)
				}
				<-time.After(time.Minute)
				return background.Outcome{Exit: engine.ExitRefused, Question: &resume.DoubtError{Doubts: doubts, Answers: answers}}, nil
			}
		})
		w.role = access.Operate
		run := pathOf("runs", w.Finished(event.Failed))
		w.submit(run, run+"/resume", "")
		pass(time.Minute)
		assert.Regexp(t, "(?s)replica.*&lt;primary&gt;", w.get(run))
		assert.NotContains(t, w.get(run), "hunter2")
		assert.Contains(t, w.get(run), "pve1: login")
		assert.NotContains(t, w.get(run), `value="continue"`)

		for _, form := range []url.Values{{"on_doubt": {"continue"}}, {"on_doubt": {"yes"}, "question": {"1"}}} {
			assert.Equal(t, http.StatusBadRequest, w.do(http.MethodPost, run+"/resume", form).Code)
		}
		_, question, _ := strings.Cut(w.get(run), "doubts-")
		w.do(http.MethodPost, run+"/resume", w.formOn(question, run+"/resume", "on_doubt=start-over"))
		require.Len(t, w.Orders(), 1)
		assert.Equal(t, resume.ChoiceStartOver, w.Orders()[0].Request.OnDoubt)
		assert.Equal(t, controller.QuestionID(doubts), w.Orders()[0].Request.Question)
		assert.NotContains(t, w.get(run), "doubts-")
	})
}

func TestOnlyAnAdministratorEntersTheSecretOfAResume(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		run := pathOf("runs", w.Finished(event.Failed, func(m *journal.Meta) { m.Withheld = []string{"--arg token"} }))
		w.role = access.Operate
		assert.NotContains(t, w.get(run), "arg.token")
		assert.Equal(t, http.StatusForbidden, w.do(http.MethodPost, run+"/resume", url.Values{"arg.token": {"x"}}).Code)

		w.role = access.Administer
		assert.Contains(t, w.get(run), "arg.token")
		w.submit(run, run+"/resume", "arg.token=x")
		assert.Equal(t, []string{"token=x"}, w.Orders()[0].Request.Arguments)
	})
}
