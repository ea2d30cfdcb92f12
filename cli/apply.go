package cli

import (
	"github.com/pxrun/pxrun/internal/app/background"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/scheduler"
	"github.com/spf13/cobra"
)

func newApplyCommand(a *app) *cobra.Command {
	var o runOptions
	var detach detachOptions
	cmd := &cobra.Command{
		Use: "apply [RUNBOOK] [PATH...] | PLAN", Short: "Plan and apply a runbook, such as rolling_upgrade",
		Long: long(`Shows a runbook's plan, asks for approval, and applies the changes. A second apply changes nothing. PATH and RUNBOOK are
as in "pxrun plan".

PLAN is a saved plan from "pxrun plan --out". It needs the same site files, in the current folder or in -i. pxrun
refuses the plan if the cluster, the files, the variables or the arguments have changed.

Without a terminal, such as in CI, apply needs --auto-approve or a PLAN.

After Ctrl-C, pxrun finishes the changes in progress, reverts temporary changes where that is safe, and stops. A second
Ctrl-C stops it immediately. Continue with "pxrun resume".

With --detach, you can close the terminal. Watch the run with "pxrun runs follow", and stop it with "pxrun runs cancel".

`+clustersHelp+`

One approval covers all clusters. Each cluster gets its own run of the approved plan, in the order of the site's waves
(groups of clusters), or else one at a time. After a failure or an interrupt, no more runs start. If a cluster cannot be
planned, pxrun skips it and all later waves.

  pxrun apply .
  pxrun apply . --lab --auto-approve
  pxrun apply baseline --cluster 'prod-*'
  pxrun apply rolling -i . --limit 'pve1,pve2'`, exitOK, exitFailed, exitUnreachable, exitPartly, exitRefused, exitRestarting, exitInterrupted),
		RunE: func(cmd *cobra.Command, args []string) error {
			if detach.worker {
				return a.runWorker(cmd.Context(), o)
			}
			r, err := o.applyRequest(a, cmd, args)
			if err != nil {
				return err
			}
			if detach.start {
				return a.applyDetached(cmd, o, r)
			}
			ctx, signals, stop := twoStage(cmd.Context(), a.Streams)
			defer stop()
			return a.across(ctx, o, r, func(c *controller.Controller, r controller.Request) error {
				_, err := c.Apply(ctx, r, signals)
				return err
			}, func(c *controller.Controller, parts []*controller.Part) error {
				return a.inWaves(ctx, c, parts, func(u *scheduler.Upgrade) error { return u.Apply(ctx, signals) },
					func() error { return c.ApplyMany(ctx, parts, signals) })
			})
		},
	}
	o.flags(cmd.Flags())
	o.changelogsFlag(cmd.Flags())
	cmd.Flags().BoolVar(&o.AutoApprove, "auto-approve", false, "apply without asking for approval")
	detach.flags(cmd.Flags())
	return cmd
}

// applyDetached starts one run in the background. Its worker refuses a runbook of several clusters.
func (a *app) applyDetached(cmd *cobra.Command, o runOptions, r controller.Request) error {
	if len(o.split.Clusters) > 0 {
		if o.split.Clusters.One() == "" {
			return invalid("--detach starts only one run: select one cluster with --cluster, or omit --detach")
		}
		parts, err := a.controller(o.network).Parts(cmd.Context(), r, o.split)
		if err != nil {
			return a.offerRunbooks(err, o)
		}
		r = parts[0].Request
	}
	return a.startDetached(cmd, background.Order{Request: r})
}

// savedPlanFlags are the flags whose values a saved plan contains.
var savedPlanFlags = []string{"cluster", "limit", "tags", "skip-tags", "only", "accept"}

// applyRequest reads the words of apply: a saved plan, or a runbook and paths.
func (o *runOptions) applyRequest(a *app, cmd *cobra.Command, args []string) (r controller.Request, err error) {
	var saved *controller.SavedPlan
	if len(args) == 1 {
		if saved, _, err = controller.OpenPlan(args[0]); err != nil {
			return r, err
		}
	}
	if saved == nil {
		if args, err = o.takeScript(args); err == nil {
			err = o.arguments(a, args)
		}
		return o.request(a), err
	}
	if a.labByVariable && !saved.Lab {
		return r, invalid("%s was planned on the real hosts, so it cannot be applied with --lab", args[0])
	}
	for _, flag := range savedPlanFlags {
		if cmd.Flags().Changed(flag) {
			return r, invalid("--%s is part of the saved plan and cannot be specified again", flag)
		}
	}
	if err := saved.Locate(args[0], o.request(a)); err != nil {
		return r, err
	}
	if saved.Parallelism > 0 && !cmd.Flags().Changed("parallelism") {
		o.Parallelism = saved.Parallelism
	}
	return saved.Request(o.request(a)), nil
}
