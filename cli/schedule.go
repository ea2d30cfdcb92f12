package cli

import (
	"cmp"
	"context"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/scheduler"
	"github.com/spf13/cobra"
)

func newScheduleCommand(a *app) *cobra.Command {
	o := &runOptions{}
	cmd := &cobra.Command{
		Use: "schedule", Short: "Run runbooks unattended at scheduled times",
		Long: long(`Manages the schedules of a site. A timer runs "pxrun schedule tick" every minute, so no daemon is needed.

Several machines can have the same site and timer. They coordinate through the cluster, so each run starts only once.
See docs/guides/unattended.md.

  pxrun schedule install -i .
  pxrun schedule list -i .
  pxrun schedule pause weekly --until 2027-01-06 -i .`, exitOK),
		Args: checked(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	o.site.flags(cmd.PersistentFlags())
	cmd.PersistentFlags().BoolVar(&o.network.lab, "lab", false, "use the running lab of the site (pxrun lab up)")
	cmd.AddCommand(
		newScheduleListCommand(a, o), newScheduleNextCommand(a, o), newSchedulePlanCommand(a, o), newScheduleRunCommand(a, o),
		newSchedulePauseCommand(a, o), newScheduleResumeCommand(a, o), newScheduleApproveCommand(a, o),
		newScheduleInstallCommand(a, o), newScheduleUninstallCommand(a, o), newScheduleCheckCommand(a, o),
		newScheduleTickCommand(a, o), newScheduleWorkCommand(a, o),
	)
	return cmd
}

// scheduling is the body of a command that needs the schedules' clusters.
type scheduling func(ctx context.Context, s *scheduler.Scheduler, args []string, signals *controller.Interrupts) error

func (a *app) withScheduler(o *runOptions, body scheduling) func(*cobra.Command, []string) error {
	return a.withOpened(scheduler.Open, o, body)
}

type opener func(context.Context, *controller.Controller, controller.Request) (*scheduler.Scheduler, error)

func (a *app) withOpened(open opener, o *runOptions, body scheduling) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		ctx, signals, stop := twoStage(cmd.Context(), a.Streams)
		defer stop()
		s, err := open(ctx, a.controller(o.network), o.request(a))
		if err != nil {
			return err
		}
		return cmp.Or(body(ctx, s, args, signals), s.Close())
	}
}

func newSchedulePlanCommand(a *app, o *runOptions) *cobra.Command {
	cmd := &cobra.Command{
		Use: "plan NAME", Short: "Show what a schedule would change", Args: checked(cobra.ExactArgs(1)),
		Long: long(`Shows the plan of a schedule's runbook, with the schedule's cluster and arguments. Nothing is changed.`, exitOK, exitFailed, exitUnreachable, exitRefused, exitInterrupted),
		RunE: a.withScheduler(o, func(ctx context.Context, s *scheduler.Scheduler, args []string, signals *controller.Interrupts) error {
			found, err := s.Schedules(args[0])
			if err != nil {
				return err
			}
			if u := s.NewScheduleUpgrade(args[0]); u != nil {
				parts, err := u.Plan(ctx, signals)
				return cmp.Or(err, exitWith(controller.Worst(parts)))
			}
			if found[0].Name != args[0] {
				return invalid("schedule %s has several clusters. Specify one, such as: %s", args[0], found[0].Name)
			}
			if found[0].Drift {
				return a.showDrift(ctx, o.network, s.Request(found[0]), found[0].Undeclared, signals)
			}
			plan, err := a.controller(o.network).Plan(ctx, s.Request(found[0]), "", signals)
			if err != nil {
				return err
			}
			return exitWith(plan.ExitCode(false))
		}),
	}
	o.argFlag(cmd.Flags())
	acceptFlag(cmd.Flags(), &o.Accept)
	return cmd
}

func newScheduleRunCommand(a *app, o *runOptions) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use: "run NAME", Short: "Run a schedule now", Args: checked(cobra.ExactArgs(1)),
		Long: long(`Shows a schedule's plan, asks for approval, and runs it under your name. Its window starts now. The next scheduled run
still takes place.

--arg overrides an argument of the schedule. Incidents (failures after an upgrade) of other clusters that you accept
here stay accepted, even if you reject the plan.`, exitOK, exitFailed, exitUnreachable, exitPartly, exitRefused, exitInterrupted),
		RunE: a.withScheduler(o, func(ctx context.Context, s *scheduler.Scheduler, args []string, signals *controller.Interrupts) error {
			if u := s.NewScheduleUpgrade(args[0]); u != nil && !force {
				return u.Apply(ctx, signals)
			}
			return s.Run(ctx, args[0], force, signals)
		}),
	}
	cmd.Flags().BoolVar(&o.AutoApprove, "auto-approve", false, "run without asking for approval")
	o.argFlag(cmd.Flags())
	acceptFlag(cmd.Flags(), &o.Accept)
	cmd.Flags().BoolVar(&force, "force", false, "ignore pauses, blackout dates, \"after\" blocks and the order of waves")
	return cmd
}

func newSchedulePauseCommand(a *app, o *runOptions) *cobra.Command {
	var until, reason string
	cmd := &cobra.Command{
		Use: "pause NAME", Short: "Pause a schedule: its runs are skipped", Args: checked(cobra.ExactArgs(1)),
		Long: long(`Pauses a schedule on all machines, until the time in --until or until "pxrun schedule resume". A run in progress
continues.`, exitOK, exitFailed, exitUnreachable),
		RunE: a.withScheduler(o, func(ctx context.Context, s *scheduler.Scheduler, args []string, _ *controller.Interrupts) error {
			return a.showEdited(s.Each(args[0], func(name string) (scheduler.Status, error) {
				return s.Pause(ctx, name, until, reason)
			}))
		}),
	}
	cmd.Flags().StringVar(&until, "until", "", "`WHEN` the pause ends, in the schedule's time zone: 2027-01-06 (at 00:00), '2027-01-06 18:00', 36h or 14d")
	cmd.Flags().StringVar(&reason, "reason", "", "`TEXT` that explains the pause to your colleagues")
	return cmd
}

func newScheduleResumeCommand(a *app, o *runOptions) *cobra.Command {
	return &cobra.Command{
		Use: "resume NAME", Short: "Resume a paused schedule", Args: checked(cobra.ExactArgs(1)),
		Long: long(`Resumes a paused schedule. Runs that were skipped during the pause are not started later.`, exitOK, exitFailed, exitUnreachable),
		RunE: a.withScheduler(o, func(ctx context.Context, s *scheduler.Scheduler, args []string, _ *controller.Interrupts) error {
			return a.showEdited(s.Each(args[0], func(name string) (scheduler.Status, error) { return s.Resume(ctx, name) }))
		}),
	}
}

func newScheduleApproveCommand(a *app, o *runOptions) *cobra.Command {
	var reject bool
	cmd := &cobra.Command{
		Use: "approve NAME", Short: "Approve a scheduled run that waits for approval", Args: checked(cobra.ExactArgs(1)),
		Long: long(`Approves, under your name, the next run of a schedule that has an "approval" block. The run starts at its scheduled
time, or at the next tick if that time has passed.`, exitOK, exitFailed, exitUnreachable, exitRefused),
		RunE: a.withScheduler(o, func(ctx context.Context, s *scheduler.Scheduler, args []string, _ *controller.Interrupts) error {
			return a.showEdited(s.Each(args[0], func(name string) (scheduler.Status, error) {
				return s.Approve(ctx, name, !reject)
			}))
		}),
	}
	cmd.Flags().BoolVar(&reject, "reject", false, "skip this scheduled run instead of approving it")
	return cmd
}
