package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/spf13/cobra"
)

// ChooseOnDoubt has no default choice, so a "y" that was meant for the plan decides nothing.
func (p prompter) ChooseOnDoubt(ctx context.Context, question *resume.DoubtError) (resume.Choice, error) {
	introduction := p.resumeLook(p.ErrTerminal).Question(question) + "\n"
	offered := lists.Map(question.Choices(), func(choice resume.Choice) string { return string(choice) })
	for {
		answer, err := p.ask(ctx, introduction+p.question("How should the run resume?")+" ["+strings.Join(offered, "/")+"/Quit]")
		if err != nil && !errors.Is(err, io.EOF) {
			return "", err
		}
		for _, choice := range offered {
			if answer == choice[:1] || strings.ReplaceAll(answer, " ", "-") == choice {
				return resume.Choice(choice), nil
			}
		}
		switch answer {
		case "", "q", "quit", "n", "no":
			_, _ = fmt.Fprintln(p.Err, "Not resumed; nothing was changed.")
			return "", exitWith(exitRefused)
		}
		introduction = ""
	}
}

func (a *app) resumeLook(terminal bool) report.Look {
	look := a.lookOn(terminal)
	look.Whole = a.level() >= report.Verbose
	return look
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
		_, err := fmt.Fprintln(v.Out, v.resumeLook(v.OutTerminal).Resume(items, ""))
		return err
	})
}

func doubtChoices(*cobra.Command, []string) []string {
	return []string{
		string(resume.ChoiceContinue) + "\tthe work in doubt stays finished",
		string(resume.ChoiceStartOver) + "\tthe work in doubt runs again",
	}
}
