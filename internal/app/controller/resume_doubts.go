package controller

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
)

// A doubt is finished work of which a resume cannot tell whether it must run again, for example a command whose input
// has changed since. Planning then fails with a *resume.DoubtError. The controller discards that attempt, asks the user
// to continue or to start over, and tries again with the answer. Without a terminal, --on-doubt gives the answer.
//
// The old and the new value of a resume.Item come from hosts, and may contain secrets.

// resumeOrAsk continues a run, with a copy of the session for each attempt. typed is the request as the user gave it, whereas
// s.req also has the settings that the journal recorded for the run.
func (s *session) resumeOrAsk(ctx context.Context, store *journal.Store, run journal.Info, typed Request, signals *Interrupts) error {
	try := func(choice resume.Choice) error {
		attempt := *s
		attempt.req.OnDoubt = choice
		err := attempt.attemptResume(ctx, store, run, signals)
		return closeSession(&attempt, attempt.discardOnDoubt(err))
	}
	explain := func(question *resume.DoubtError) error { return s.addAnswers(ctx, question, store, run, signals) }
	err := s.c.resolveDoubts(ctx, s.req, try, explain)
	if QuestionOf(err) != nil {
		return s.refuseDoubts(run.ID, typed, err)
	}
	return err
}

// resolveDoubts calls try, which attempts the resume, until no doubt is unanswered. The hosts may change while a question
// is open, so an answer is used only after a further attempt without it has found no other doubts. The usual sequence is:
// try without an answer, explain the answers, ask, try without an answer again, try with the answer.
//
// The request may already have an answer, r.OnDoubt. If r.Question is set, that answer is only for the doubts with this QuestionID.
func (c *Controller) resolveDoubts(ctx context.Context, r Request, try func(resume.Choice) error, explain func(*resume.DoubtError) error) error {
	if answersAnyDoubt := r.OnDoubt != resume.NoChoice && r.Question == ""; answersAnyDoubt {
		return try(r.OnDoubt)
	}
	var shown []resume.Item // the doubts of the last prompt
	for {
		err := try(resume.NoChoice)
		question := QuestionOf(err)
		if question == nil {
			return err
		}
		doubts := question.Doubts
		areCovered := QuestionID(doubts) == r.Question || containsWork(shown, doubts)
		if r.OnDoubt != resume.NoChoice && areCovered {
			return try(r.OnDoubt)
		}
		if err := explain(question); err != nil {
			return err
		}
		if c.Prompter == nil || r.AutoApprove || r.unattended() || len(question.Choices()) == 0 {
			return err
		}
		r.OnDoubt, err = c.Prompter.ChooseOnDoubt(ctx, question)
		if err != nil {
			return err
		}
		r.Question = "" // the new answer is not for the request's question
		shown = doubts
	}
}

// containsWork reports whether all current doubts were shown. It ignores their values: a counter differs at each read,
// and the user approves the plan with the latest values.
func containsWork(shown, now []resume.Item) bool {
	for _, doubt := range now {
		same := func(d resume.Item) bool {
			return d.Reason == doubt.Reason && d.Work == doubt.Work && d.Host == doubt.Host
		}
		if !slices.ContainsFunc(shown, same) {
			return false
		}
	}
	return true
}

// QuestionOf returns the question that has stopped a resume; nil for any other error.
func QuestionOf(err error) *resume.DoubtError {
	question, _ := errors.AsType[*resume.DoubtError](err)
	return question
}

// QuestionID identifies a set of doubts with their values, in any order.
func QuestionID(doubts []resume.Item) string {
	lines := lists.Map(doubts, func(d resume.Item) string {
		return fmt.Sprintf("%q %q %q %q %q", d.Reason, d.Work, d.Host, d.Old, d.New)
	})
	slices.Sort(lines)
	sum := sha256.Sum256([]byte(strings.Join(lines, "\n")))
	return hex.EncodeToString(sum[:12])
}

// ParseChoice checks an answer to the doubts of a resume. "" is no answer.
func ParseChoice(text string) (resume.Choice, error) {
	choice := resume.Choice(text)
	if choice != "" && choice != resume.ChoiceContinue && choice != resume.ChoiceStartOver {
		return "", fmt.Errorf("%q is not a valid choice: use %s or %s", text, resume.ChoiceContinue, resume.ChoiceStartOver)
	}
	return choice, nil
}

// discardOnDoubt removes an attempt from the journal if it stopped before any work: because of doubts, or because the
// check of a script's earlier work has refused the resume (OverwrittenError). It returns the error to report.
func (s *session) discardOnDoubt(err error) error {
	if errors.As(err, new(*replay.OverwrittenError)) {
		s.run.DiscardAttempt()
		return err
	}
	question := QuestionOf(err)
	if question == nil {
		return err
	}
	s.run.DiscardAttempt()
	return Fail(engine.ExitRefused, &resume.DoubtError{Doubts: s.maskItems(question.Doubts)})
}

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
	return nil //nolint:nilerr // a stepwise script starts even if its plan is blocked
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

// refuseDoubts returns the error for doubts about which nobody could be asked. It gives a command for each choice. These
// repeat the flags that the user has typed, since the refused attempt has recorded none.
func (s *session) refuseDoubts(id string, typed Request, cause error) error {
	site := Request{Files: s.req.Files, Lab: s.req.Lab, VarFiles: typed.VarFiles, Vars: typed.Vars}
	arguments := lists.Map(typed.Arguments, func(argument string) string {
		if s.req.Script.File != "" || s.sensitiveArgument(argument) {
			return assignedName(argument) + "=..."
		}
		return argument
	})
	flags := s.c.CommandFlags(site) + remedy.Flags("--arg", arguments) + remedy.Flags("--accept", typed.Accept) + typed.Place.Flags(false)
	if typed.Script.File != "" {
		flags += remedy.Flags("--script", []string{typed.Script.File})
	}
	if typed.AutoApprove && !typed.unattended() {
		flags += " --auto-approve"
	}
	if typed.AcceptChanges {
		flags += " --accept-changes"
	}
	commands := lists.Map(QuestionOf(cause).Choices(), func(choice resume.Choice) string {
		return fmt.Sprintf("\npxrun resume %s --on-doubt=%s%s", id, choice, flags)
	})
	return Fail(engine.ExitRefused, fmt.Errorf("%w. Nothing was changed.%s", cause, strings.Join(commands, "")))
}

// showResume reports the decisions of a resume where no plan shows them.
func (s *session) showResume(items []resume.Item) error {
	if len(items) == 0 || s.c.ShowResume == nil {
		return nil
	}
	return s.c.ShowResume(s.maskItems(items))
}

// maskItems returns the items without secrets.
func (s *session) maskItems(items []resume.Item) []resume.Item {
	return lists.Map(items, func(item resume.Item) resume.Item {
		item.Work = s.c.Secrets.Redact(item.Work)
		item.Retried = s.c.Secrets.Redact(item.Retried)
		item.Old = s.maskAnswer(item.Old)
		item.New = s.maskAnswer(item.New)
		return item
	})
}

// maskAnswer hides the known secrets in a host's output, and the lines that look like secrets. It borrows the masking of
// the old side of a diff, and adapts the placeholder's wording.
func (s *session) maskAnswer(text string) string {
	shown, _ := secret.Shown(s.c.Secrets.WithholdOld(text, "")).(string)
	return s.c.Secrets.Redact(strings.ReplaceAll(shown, " old text withheld:", " withheld:"))
}

// shortenItem masks a decision of a resume, and then cuts its values, which can be whole files.
func (s *session) shortenItem(item resume.Item) resume.Item {
	mask := func(text string) string { return s.c.Secrets.RedactCommand(s.c.Secrets.Redact(text)) }
	before, now := mask(s.maskAnswer(item.Old)), mask(s.maskAnswer(item.New))
	item.Work = strings.ReplaceAll(resume.Excerpt(mask(item.Work), ""), "\n", " ")
	item.Old = resume.Excerpt(before, now)
	item.New = resume.Excerpt(now, before)
	return item
}
