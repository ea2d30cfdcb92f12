package cli

import (
	"context"
	"encoding/json"
	"io"
	"strings"

	"github.com/pxrun/pxrun/cli/internal/output"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/sitecode"
	"github.com/spf13/cobra"
)

func newShowCommand(a *app) *cobra.Command {
	var markdown bool
	cmd := &cobra.Command{
		Use: "show PLAN", Short: "Show a saved plan, also as Markdown for a pull request",
		Long: long(`Shows a saved plan from "pxrun plan --out", or with -q its summary. The command needs no site, secrets or connection.
Markdown output is shortened to fit into a pull request comment, unless you add -v.

  pxrun show site.plan
  pxrun show site.plan --markdown > plan.md`, exitOK),
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 {
				return invalid("specify one saved plan.\n" + howToSave)
			}
			if markdown && a.global.json {
				return invalid("--markdown cannot be combined with --json")
			}
			return a.showSaved(args[0], markdown)
		},
	}
	cmd.Flags().BoolVar(&markdown, "markdown", false, "write Markdown")
	return cmd
}

const howToSave = "To save a plan: pxrun plan --out FILE"

func (a *app) showSaved(file string, markdown bool) error {
	saved, isPlan, err := controller.OpenPlan(file)
	switch {
	case err != nil:
		return err
	case !exists(file):
		return invalid("%s: no such file.\n"+howToSave, file)
	case !isPlan:
		return invalid("%s is not a saved plan.\n"+howToSave, file)
	case a.global.json:
		return json.NewEncoder(a.Out).Encode(struct {
			Type string `json:"type"`
			Lab  bool   `json:"lab"`
			controller.Review
			Plan *engine.Plan `json:"plan"`
		}{"saved_plan", saved.Lab, saved.Review, saved.Redacted()})
	}
	texts := saved.Review
	texts.Warnings = append(saved.RemovedArguments(), texts.Warnings...)
	review := report.Review{
		Plan: saved.Redacted(), Flags: texts.Flags, Summary: texts.Summary, Warnings: texts.Warnings, NotRun: texts.NotRun,
	}
	look := a.look()
	write := review.Text
	if markdown {
		look = report.Look{Width: summaryWidth, Whole: a.level() >= report.Verbose}
		write = review.Markdown
	}
	look.Lab = saved.Lab
	look.Summary = a.global.quiet
	return output.Masked(a.Out, &a.secrets, look, write)
}

// summaryWidth fits every terminal on which a saved plan may be shown.
const summaryWidth = 80

// Summary is the end of a plan, to be saved with it.
func (v *view) Summary(p *engine.Plan) string {
	var text strings.Builder
	write := func(w io.Writer, l report.Look) error { return report.Plan(w, p, l) }
	look := report.Look{Width: summaryWidth, Summary: true, Lab: v.onLab.Load()}
	_ = output.Masked(&text, &v.secrets, look, write) // a builder does not fail
	return text.String()
}

// writeNotRun ends a plan with the list of what --no-site-code has skipped.
func (a *app) writeNotRun(ctx context.Context) error {
	skipped := lists.Map(sitecode.Skipped(ctx), a.secrets.Redact)
	if a.global.json {
		return json.NewEncoder(a.Out).Encode(struct {
			Type   string   `json:"type"`
			NotRun []string `json:"not_run"`
		}{"site_code", append([]string{}, skipped...)})
	}
	_, err := io.WriteString(a.Out, a.look().NotRun(skipped))
	return err
}
