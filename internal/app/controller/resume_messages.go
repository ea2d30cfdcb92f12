package controller

import (
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// This file shows the user what a resume has decided about earlier work, or cannot decide. Each resume.Item names a piece
// of work, with the old and the new value that it depends on. These values come from hosts and may contain secrets.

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
