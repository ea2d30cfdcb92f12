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
so completed work is not repeated. It asks for approval of a plan, which says what is skipped, retried or started over.

If continuing could do harm, for example because a value that the run has read has changed, pxrun shows the difference
and asks. With --auto-approve it refuses instead, unless you answer with --on-doubt. See docs/reference/resume.md.

RUN is a run ID, or the first or last characters of an ID. The default RUN is the last unfinished run. If there are
several, pxrun asks, or with --auto-approve takes the newest. A run that stopped before its first task needs RUN.

The run keeps its pending approvals, rejections, remaining soak time and package versions. --arg applies to the rest of
the run, and --accept adds to its acceptances.

A resume lists the site files changed since the approval. If the run crashed or its window ended, --auto-approve
needs --accept-changes to continue with these files.

With -i, you can resume another machine's run from its record on the nodes. pxrun first verifies that the original
process has stopped, which takes up to two minutes. See docs/reference/records.md.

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
	f.StringArrayVar(&o.Arguments, "arg", nil, "change an argument of the runbook: `NAME=VALUE`; can be repeated")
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
