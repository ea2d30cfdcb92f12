package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/report"
)

// prompter asks the controller's questions at the terminal.
type prompter struct {
	*app
	askAboutTask func(ctx context.Context, question string) (string, error)
}

func (p prompter) Confirm(ctx context.Context, question string) (bool, error) {
	return p.confirm(ctx, p.question(question))
}

func (p prompter) ConfirmShown(ctx context.Context, question string) (bool, error) {
	return isYes(p.askAfter(ctx, p.discard, p.question(question)+" [y/N]"))
}

// WorkDone takes a whole word, so that a stray Enter or a second "y" for the plan does not return the node.
func (p prompter) WorkDone(ctx context.Context, host string) bool {
	for {
		answer, err := p.ask(ctx, p.question(fmt.Sprintf(`Type "done" to return %s to service`, host))+":")
		if err != nil || answer == "done" {
			return err == nil
		}
	}
}

func (p prompter) ApprovePlan(ctx context.Context) error {
	if p.hiddenPlan != nil {
		if err := p.hiddenPlan(); err != nil {
			return err
		}
	}
	yes, err := p.confirm(ctx, p.question("\nApply this plan?"))
	if err != nil || yes {
		return err
	}
	_, _ = fmt.Fprintln(p.Err, "Not applied; nothing was changed.")
	return exitWith(exitFailed)
}

func (p prompter) ApproveTask(ctx context.Context, plan *engine.Plan) (all bool, err error) {
	if err := p.writePlan(plan); err != nil {
		return false, err
	}
	answer, err := p.askAboutTask(ctx, p.question("\nApply this?")+" [y/N, a for all remaining changes]")
	switch answer {
	case "a", "all":
		return true, err
	case "y", "yes":
		return false, err
	}
	return false, errors.Join(err, errors.New("not approved"))
}

func (p prompter) ChooseRun(ctx context.Context, open []journal.Info) (string, error) {
	var question strings.Builder
	question.WriteString("Several runs are unfinished:\n")
	for i, r := range open {
		if r.Lab {
			r.Cluster += " " + report.InLab
		}
		fmt.Fprintf(&question, "  %d  %s  %s  %s  %s  %s\n", i+1, r.ID, r.Created.Local().Format(time.DateTime), r.Runbook, r.Cluster, r.Status())
	}
	answer, err := p.ask(ctx, question.String()+"Which run do you want to resume? [1]")
	if err != nil {
		return "", err
	}
	n, err := strconv.Atoi(cmp.Or(answer, "1"))
	if err != nil || n < 1 || n > len(open) {
		return "", invalid("invalid answer %q: use a number from 1 to %d", answer, len(open))
	}
	return open[n-1].ID, nil
}
