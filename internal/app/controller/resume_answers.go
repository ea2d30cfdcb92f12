package controller

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// addAnswers plans the resume with each choice, in attempts that show nothing and are discarded.
func (s *session) addAnswers(ctx context.Context, question *resume.DoubtError, store *journal.Store, run journal.Info, signals *Interrupts) error {
	quiet := *s.c
	quiet.View = SilentView()
	question.Run = run.ID
	for _, choice := range []resume.Choice{resume.ChoiceContinue, resume.ChoiceStartOver} {
		trial := *s
		trial.c = &quiet
		trial.req.OnDoubt = choice
		trial.req.AutoApprove = false // which would mark more of a script's plan as conditional
		trial.answer = &resume.Answer{Choice: choice, Runs: map[string][]string{}, Repeats: map[string][]string{}}
		err := closeSession(&trial, trial.attemptResume(ctx, store, run, signals))
		if ExitCode(err) == engine.ExitInterrupted || errors.Is(err, errOutdated) {
			return err
		}
		if err != nil {
			trial.answer.Refusal = s.c.Secrets.Redact(err.Error())
		}
		question.Answers = append(question.Answers, *trial.answer)
	}
	return nil
}

// planAnswer fills in s.answer. It fails if the resume would be refused.
func (s *session) planAnswer(ctx context.Context) error {
	stepwise := s.req.Script.Stepwise // such a script starts even if its plan is blocked
	s.req.Script.Stepwise = false     // or the preview would really sleep
	plan, err := s.planWithObligations(ctx)
	if err != nil {
		return err
	}
	blocked := plan.Blocked()
	if blocked != nil && !stepwise {
		return blocked
	}
	s.answer.Incomplete = blocked != nil || len(plan.Incomplete) > 0
	s.listWork(plan)
	return nil
}

// listWork adds the plan's tasks to s.answer, and the commands or other changes of those that run again.
func (s *session) listWork(plan *engine.Plan) {
	type call struct{ name, host string }
	changeOf := map[call]string{}
	for _, task := range plan.Tasks {
		if task.Deferred != "" {
			task.Hosts = lists.Map(task.On, func(host string) engine.HostPlan { return engine.HostPlan{Host: host, Deferred: task.Deferred} })
		}
		for _, h := range task.Hosts {
			name := strings.TrimPrefix(task.Step, plan.Runbook+"/")
			if h.Item != "" {
				name += "[" + h.Item + "]"
			}
			if len(h.Changes) == 1 {
				change := cmp.Or(h.Changes[0].Shown, h.Changes[0].Summary)
				changeOf[call{name, h.Host}] = " (" + change + ")"
				if plan.Script { // its tasks are only numbered
					name = change
				}
			}
			if h.Deferred != "" || h.Condition != "" {
				s.addWork(s.answer.Runs, h.Host, name+" (if needed)")
			} else if len(h.Changes) > 0 {
				s.addWork(s.answer.Runs, h.Host, name)
			}
		}
	}
	for _, item := range plan.Resume {
		if item.Action == resume.StartOver {
			s.addWork(s.answer.Repeats, item.Host, item.Work+changeOf[call{item.Work, item.Host}])
		}
	}
}

func (s *session) addWork(byHost map[string][]string, host, work string) {
	byHost[host] = append(byHost[host], s.shortenItem(resume.Item{Work: work}).Work)
}
