package cli

import (
	"cmp"
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/scheduler"
	"github.com/pxrun/pxrun/internal/plan/sitecode"
	"github.com/spf13/cobra"
)

// planOptions are the flags of plan.
type planOptions struct {
	runOptions
	out        string
	detailed   bool
	noSiteCode bool
}

func newPlanCommand(a *app) *cobra.Command {
	var o planOptions
	cmd := &cobra.Command{
		Use: "plan [RUNBOOK] [PATH...]", Short: "Show what would change, without changing anything",
		Long: long(`Connects to the hosts and shows what would change. The connections are read-only. A PATH is a file or folder of the site; the
default is -i, or else the current folder. RUNBOOK is needed if the files have several, and none is named site.
It may also be a Lua file.

A plan runs the site's secret commands here, and its guards, gates and Lua against the hosts. --no-site-code skips them.
Read docs/guides/review.md before you plan files that you do not trust.

`+clustersHelp+`
Changes that several clusters share are shown once.

  pxrun plan site.hcl
  pxrun plan site.hcl --out site.plan && pxrun apply site.plan
  pxrun plan rolling_upgrade --cluster 'prod-*'
  pxrun plan --only 'guests[web]'
  pxrun plan rolling -i site.hcl --limit 'pve1,pve2'`, exitOK, exitFailed, exitChanges, exitUnreachable, exitRefused, exitInterrupted),
		RunE: func(cmd *cobra.Command, args []string) error {
			args, err := o.takeScript(args)
			if err != nil {
				return err
			}
			if o.Script.File != "" && o.out != "" {
				return needsDeclaration("a saved plan", o.Script.File)
			}
			if err := o.arguments(a, args); err != nil {
				return err
			}
			if o.noSiteCode {
				ctx := sitecode.Forbid(cmd.Context())
				return cmp.Or(runPlan(ctx, a, o), a.writeNotRun(ctx))
			}
			return runPlan(cmd.Context(), a, o)
		},
	}
	f := cmd.Flags()
	o.flags(f)
	o.changelogsFlag(f)
	f.StringVarP(&o.out, "out", "o", "", "save the plan to this `FILE`, for show and apply")
	f.BoolVar(&o.noSiteCode, "no-site-code", false, "run no command or script of the site, and mark what is unknown then")
	f.BoolVar(&o.detailed, "detailed-exitcode", false, "exit 2 when there is something to do")
	return cmd
}

func runPlan(ctx context.Context, a *app, o planOptions) error {
	ctx, signals, stop := twoStage(ctx, a.Streams)
	defer stop()
	return a.across(ctx, o.runOptions, o.request(a), func(c *controller.Controller, r controller.Request) error {
		plan, err := c.Plan(ctx, r, o.out, signals)
		if err != nil {
			return err
		}
		return exitWith(plan.ExitCode(o.detailed))
	}, func(c *controller.Controller, parts []*controller.Part) error {
		if o.out != "" {
			return invalid("--out saves the plan of one cluster: name it with --cluster")
		}
		err := a.inWaves(ctx, c, parts, func(u *scheduler.Upgrade) (err error) {
			parts, err = u.Plan(ctx, signals)
			return err
		}, func() error { return c.PlanMany(ctx, parts, signals) })
		if err != nil {
			return err
		}
		code := controller.Worst(parts)
		if code == exitOK && o.detailed && slices.ContainsFunc(parts, (*controller.Part).Ready) {
			code = exitChanges
		}
		return exitWith(code)
	})
}
