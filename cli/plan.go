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
		Long: long(`Shows what would change, over read-only connections.

PATH is a file or folder of the site. The default is the value of -i, or the current folder. RUNBOOK is a runbook's
name, or a Lua file. The default is the site's only runbook, or the runbook "site".

Unless you add --no-site-code, a plan runs code from the site: the commands that fetch secrets on this machine, and
conditions, gates and Lua scripts against the hosts. Read docs/guides/review.md before you plan files that you do not
trust.

`+clustersHelp+`
Changes that several clusters share are shown once.

  pxrun plan .
  pxrun plan . --out site.plan && pxrun apply site.plan
  pxrun plan rolling_upgrade --cluster 'prod-*'
  pxrun plan --only 'guests[web]'
  pxrun plan rolling -i . --limit 'pve1,pve2'`, exitOK, exitFailed, exitChanges, exitUnreachable, exitRefused, exitInterrupted),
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
	f.StringVarP(&o.out, "out", "o", "", "save the plan to this `FILE`, for pxrun show and pxrun apply")
	f.BoolVar(&o.noSiteCode, "no-site-code", false, "do not run the site's commands or scripts; results that depend on them are shown as unknown")
	f.BoolVar(&o.detailed, "detailed-exitcode", false, "exit with status 2 if the plan has changes")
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
			return invalid("--out saves the plan of one cluster: select the cluster with --cluster")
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
