package cli

import (
	"github.com/pxrun/pxrun/internal/app/background"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/spf13/cobra"
)

func newResumeCommand(a *app) *cobra.Command {
	var o runOptions
	var detach detachOptions
	var afterBoot bool
	var onDoubt string
	cmd := &cobra.Command{
		Use: "resume [RUN]", Short: "Continue an interrupted or failed run",
		Long: long(`Continues a run after an interrupt, a failure, a crash or kill -9. pxrun reads the journal and checks the hosts again,
so completed work is not repeated. Like "pxrun apply", the command shows the plan and asks for approval.

The plan says which work is skipped, retried or started over. If continuing could do harm, for example because a value
that the run has read has changed, pxrun shows the difference and asks. With --auto-approve it refuses instead, unless
you answer with --on-doubt. See docs/reference/resume.md.

RUN is a run ID, or the first or last characters of an ID. The default is the last unfinished run. If several runs are
unfinished, pxrun asks you to choose. With --auto-approve, it resumes the newest run. To resume a run that stopped
before its first task, you must specify RUN.

The run keeps its pending approvals, rejections, remaining soak time and package versions. --arg changes a runbook
argument for the rest of the run. --accept accepts an additional problem.

If site files have changed since the approval, pxrun lists them. If the run crashed or its time window ended,
--auto-approve does not approve these changed files. To continue with them, also add --accept-changes.

With -i, you can resume a run that was started on another machine. pxrun reads the run record from the nodes, and takes
over only if the original pxrun process has stopped. This check takes up to two minutes. See docs/reference/records.md.

Sensitive variables and arguments are not recorded. Set them again with --var, --var-file, --arg or the environment, or
enter them when pxrun asks.`,
			exitOK, exitFailed, exitUnreachable, exitPartly, exitRefused, exitRestarting, exitInterrupted),
		Args: checked(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if o.OnDoubt, err = controller.ParseChoice(onDoubt); err != nil {
				return invalid("--on-doubt: %v", err)
			}
			a.place = o.Place
			if detach.worker {
				return a.runWorker(cmd.Context(), o)
			}
			if afterBoot {
				return a.resumeAfterBoot(cmd.Context(), o.network, optional(args))
			}
			if detach.start {
				return a.startDetached(cmd, background.Order{Request: o.request(a), Resume: true, Run: optional(args)})
			}
			ctx, signals, stop := twoStage(cmd.Context(), a.Streams)
			defer stop()
			return a.controller(o.network).Resume(ctx, optional(args), o.request(a), signals)
		},
	}
	f := cmd.Flags()
	o.recordFlags(f)
	f.StringVar(&o.Script.File, "script", "", "path of the run's Lua runbook `FILE` on this machine")
	f.StringArrayVar(&o.Arguments, "arg", nil, "change an argument of the runbook: `NAME=VALUE`; may be given more than once")
	acceptFlag(f, &o.Accept)
	f.BoolVar(&o.AutoApprove, "auto-approve", false, "continue without asking for approval")
	f.BoolVar(&o.AcceptChanges, "accept-changes", false, "with --auto-approve: continue even if the site has changed since the approval")
	f.StringVar(&onDoubt, "on-doubt", "", "`CHOICE` for finished work that is in doubt: continue or start-over")
	f.StringSliceVar(&o.Place.Limit, "limit", nil, "continue only on these `HOSTS`; the run stays unfinished for the others")
	f.StringVar(&o.Place.From, "from", "", "continue at the task or Lua step with this `NAME`")
	f.IntVar(&o.Parallelism, "parallelism", 32, "maximum number of hosts to work on in parallel")
	f.BoolVar(&afterBoot, afterBootFlag, false, "internal: continue a run after it has rebooted this machine")
	f.Lookup(afterBootFlag).Hidden = true
	detach.flags(f)
	return cmd
}
