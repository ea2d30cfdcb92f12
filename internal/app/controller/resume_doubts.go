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
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/plan/replay"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A doubt is finished work of which a resume cannot tell whether it must run again, for example a command whose input
// has changed since. Planning then fails with a *resume.DoubtError. The controller discards that attempt, asks the user
// to continue or to start over, and tries again with the answer. Without a terminal, --on-doubt gives the answer.

// resumeOrAsk continues a run, with a copy of the session for each attempt. typed is the request without the recorded values.
func (s *session) resumeOrAsk(ctx context.Context, store *journal.Store, run journal.Info, typed Request, signals *Interrupts) error {
	err := s.c.resolveDoubts(ctx, s.req, func(choice resume.Choice) error {
		attempt := *s
		attempt.req.OnDoubt = choice
		return closeSession(&attempt, attempt.discardOnDoubt(attempt.takeOver(ctx, store, run, signals)))
	})
	if len(DoubtsOf(err)) > 0 {
		return s.refuseDoubts(run.ID, typed, err)
	}
	return err
}

// resolveDoubts has a person decide the doubts that try finds. The hosts may change while a question is open, so the
// doubts are looked for again before an answer is used.
func (c *Controller) resolveDoubts(ctx context.Context, r Request, try func(resume.Choice) error) error {
	choice := r.OnDoubt
	// answered reports whether choice was made for these doubts: at first in the request, later at the prompt.
	answered := func(doubts []resume.Item) bool { return QuestionID(doubts) == r.Question }
	if choice != "" && r.Question == "" { // --on-doubt answers any doubts in advance
		return try(choice)
	}
	const noAnswer resume.Choice = "" // makes try stop if it finds doubts
	for {
		err := try(noAnswer)
		doubts := DoubtsOf(err)
		if len(doubts) == 0 {
			return err
		}
		if choice != "" && answered(doubts) {
			return try(choice)
		}
		if c.Prompter == nil || r.AutoApprove || r.unattended() {
			return err
		}
		if choice, err = c.Prompter.ChooseOnDoubt(ctx, doubts); err != nil {
			return err
		}
		answered = func(now []resume.Item) bool { return containsWork(doubts, now) }
	}
}

// DoubtsOf gives the doubts that have stopped a resume; nil for any other error.
func DoubtsOf(err error) []resume.Item {
	if doubt, ok := errors.AsType[*resume.DoubtError](err); ok {
		return doubt.Doubts
	}
	return nil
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

// doubtError is a *resume.DoubtError if the plan needs a choice.
func doubtError(plan *engine.Plan) error {
	doubts := lists.Filter(plan.Resume, func(item resume.Item) bool { return item.Action == resume.Ask })
	if len(doubts) == 0 {
		return nil
	}
	return &resume.DoubtError{Doubts: doubts}
}

// discardOnDoubt leaves no record of an attempt that has ended with doubts, or that the review of a script has refused.
// It passes other errors through.
func (s *session) discardOnDoubt(err error) error {
	if errors.As(err, new(*replay.OverwrittenError)) {
		s.run.DiscardAttempt()
		return err
	}
	doubts := DoubtsOf(err)
	if len(doubts) == 0 {
		return err
	}
	s.run.DiscardAttempt()
	return Fail(engine.ExitRefused, &resume.DoubtError{Doubts: s.maskItems(doubts)})
}

func (s *session) maskItems(items []resume.Item) []resume.Item {
	return lists.Map(items, func(item resume.Item) resume.Item {
		item.Work = s.c.Secrets.Redact(item.Work)
		item.Old = s.maskAnswer(item.Old)
		item.New = s.maskAnswer(item.New)
		return item
	})
}

// maskAnswer hides the known secrets in a host's answer, and the lines that look like secrets.
func (s *session) maskAnswer(text string) string {
	shown, _ := secret.Shown(s.c.Secrets.WithholdOld(text, "")).(string)
	return s.c.Secrets.Redact(strings.ReplaceAll(shown, " old text withheld:", " withheld:"))
}

// showResume reports the decisions of a resume where no plan shows them.
func (s *session) showResume(items []resume.Item) error {
	if len(items) == 0 || s.c.ShowResume == nil {
		return nil
	}
	return s.c.ShowResume(s.maskItems(items))
}

// refuseDoubts names the commands that answer. They repeat the typed flags, since the refused attempt has recorded none.
func (s *session) refuseDoubts(id string, typed Request, cause error) error {
	site := Request{Files: s.req.Files, Lab: s.req.Lab, VarFiles: typed.VarFiles, Vars: typed.Vars}
	arguments := lists.Map(typed.Arguments, func(argument string) string {
		if s.req.Script.File != "" || s.sensitiveArgument(argument) {
			return assignedName(argument) + "=..."
		}
		return argument
	})
	flags := s.c.CommandFlags(site) + remedy.Flags("--arg", arguments) + remedy.Flags("--accept", typed.Accept)
	if typed.Script.File != "" {
		flags += remedy.Flags("--script", []string{typed.Script.File})
	}
	if typed.AutoApprove && !typed.unattended() {
		flags += " --auto-approve"
	}
	if typed.AcceptChanges {
		flags += " --accept-changes"
	}
	return Fail(engine.ExitRefused, fmt.Errorf("%w. Nothing was changed.\n"+
		"To leave that work finished, and use the new values except as noted: pxrun resume %[2]s --on-doubt=continue%[3]s\n"+
		"To repeat that work and the later work on its host with the new values: pxrun resume %[2]s --on-doubt=start-over%[3]s", cause, id, flags))
}
