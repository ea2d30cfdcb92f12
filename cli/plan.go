package cli

import (
	"context"

	"github.com/spf13/cobra"
)

// planOptions are the flags of plan.
type planOptions struct {
	runOptions
	out      string
	detailed bool
}

func newPlanCommand(a *app) *cobra.Command {
	var o planOptions
	cmd := &cobra.Command{
		Use: "plan [RUNBOOK] [PATH...]", Short: "Show what a runbook would change", GroupID: groupRun,
		Long: long(`Connects to the hosts and shows what would change. The connections are read-only. A PATH is a file or folder of the site; the
default is -i, or else the current folder. RUNBOOK is needed if the files have several, and none is named site.

  pxrun plan site.hcl
  pxrun plan site.hcl --out site.plan && pxrun apply site.plan
  pxrun plan --only 'guests[web]'
  pxrun plan rolling -i site.hcl --limit 'pve1,pve2'`, exitOK, exitFailed, exitChanges, exitUnreachable, exitRefused, exitInterrupted),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.arguments(a, args); err != nil {
				return err
			}
			return runPlan(cmd.Context(), a, o)
		},
	}
	f := cmd.Flags()
	o.flags(f)
	f.StringVarP(&o.out, "out", "o", "", "save the plan to this `FILE`, for apply")
	f.BoolVar(&o.detailed, "detailed-exitcode", false, "exit 2 when there is something to do")
	return cmd
}

func runPlan(ctx context.Context, a *app, o planOptions) error {
	ctx, signals, stop := twoStage(ctx, a.Streams)
	defer stop()
	plan, err := a.controller(o.network).Plan(ctx, o.request(a), o.out, signals)
	if err != nil {
		return a.offerRunbooks(err, o.runOptions)
	}
	return exitWith(plan.ExitCode(o.detailed))
}
