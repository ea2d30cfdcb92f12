package cli

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/spf13/cobra"
)

const doubtQuestion = `
  c  continue: the work in doubt stays finished (exceptions are noted above)
  s  start over: that work and the later work on its host run again
  q  quit without a change
`

// ChooseOnDoubt has no default choice, so a "y" that was meant for the plan decides nothing.
func (p prompter) ChooseOnDoubt(ctx context.Context, doubts []resume.Item) (resume.Choice, error) {
	introduction := p.resumeText(doubts, p.ErrTerminal) + resume.Advice(doubts) + doubtQuestion
	for {
		answer, err := p.ask(ctx, introduction+p.question("Continue or start over?")+" [c/s/Q]")
		if err != nil && !errors.Is(err, io.EOF) {
			return "", err
		}
		switch answer {
		case "c", "continue":
			return resume.ChoiceContinue, nil
		case "s", "start over", "start-over":
			return resume.ChoiceStartOver, nil
		case "", "q", "quit", "n", "no":
			_, _ = fmt.Fprintln(p.Err, "Not resumed; nothing was changed.")
			return "", exitWith(exitRefused)
		}
		introduction = ""
	}
}

func (a *app) resumeText(items []resume.Item, terminal bool) string {
	look := a.lookOn(terminal)
	look.Whole = a.level() >= report.Verbose
	return look.Resume(items, "")
}

// resumeObject has the decisions of a resume, in the JSON form.
type resumeObject struct {
	Type  string        `json:"type"` // resume_plan
	Items []resume.Item `json:"items"`
}

// showResume writes the decisions of a resume, whose secrets are masked already.
func (v *view) showResume(items []resume.Item) error {
	switch {
	case len(items) == 0:
		return nil
	case v.global.json:
		if v.events != nil {
			v.events.Flush()
		}
		return report.WriteObject(v.Out, resumeObject{"resume_plan", items})
	case v.global.quiet:
		return nil
	}
	return v.Suspend(func() error {
		_, err := fmt.Fprintln(v.Out, v.resumeText(items, v.OutTerminal))
		return err
	})
}

func doubtChoices(*cobra.Command, []string) []string {
	return []string{
		string(resume.ChoiceContinue) + "\tthe work in doubt stays finished",
		string(resume.ChoiceStartOver) + "\tthe work in doubt runs again",
	}
}
