package controller

import (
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
	"github.com/pxrun/pxrun/internal/plan/replay"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A doubt is finished work of which a resume cannot tell whether it must run again, for example a command whose input
// has changed since. Planning then fails with a *resume.DoubtError. The controller discards that attempt, asks the user
// to continue or to start over, and tries again with the answer. Without a terminal, --on-doubt gives the answer.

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
