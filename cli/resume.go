package cli

import (
	"github.com/pxrun/pxrun/internal/app/background"
	"github.com/spf13/cobra"
)

func newResumeCommand(a *app) *cobra.Command {
	var o runOptions
	var detach detachOptions
	var afterBoot bool
	cmd := &cobra.Command{
		Use: "resume [RUN]", Short: "Continue an interrupted or failed run",
		Long: long(`Continues RUN (an id, or its beginning or end), or else the last unfinished run. A run that ended before its first task must be
named. If several are unfinished, resume asks which; with --auto-approve it takes the newest. --arg changes an argument of the
runbook for the rest of the run, and --accept adds to the problems that the run accepts.

The journal says what was to be done, and the hosts are read again, so completed work is not repeated. This works after an
interrupt, a failure, a crash and kill -9. The plan is shown and approved as with apply.

The run keeps its pending approvals, rejections, remaining soak time and package versions. If its files have
changed, resume says which. After a crash or the end of a window, --auto-approve then also needs --accept-changes.

With -i the run may be from another machine: its record is read from the nodes. It is taken over only if the pxrun
process that ran it is dead, which takes up to two minutes to establish. See docs/reference/records.md.

Sensitive variables and arguments are not recorded. resume asks for them, or takes them from --var, --var-file, the environment or
--arg.`,
			exitOK, exitFailed, exitUnreachable, exitPartly, exitRefused, exitRestarting, exitInterrupted),
		Args: checked(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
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
	f.StringVar(&o.Script.File, "script", "", "where the run's Lua runbook is on this machine: a `FILE`")
	f.StringArrayVar(&o.Arguments, "arg", nil, "change an argument of the runbook: `NAME=VALUE`; may be given more than once")
	acceptFlag(f, &o.Accept)
	f.BoolVar(&o.AutoApprove, "auto-approve", false, "continue without asking")
	f.BoolVar(&o.AcceptChanges, "accept-changes", false, "with --auto-approve: continue although the site has changed since the approval")
	f.IntVar(&o.Parallelism, "parallelism", 32, "how many hosts are worked on at once")
	f.BoolVar(&afterBoot, afterBootFlag, false, "be the process that continues a run after it has restarted this machine")
	f.Lookup(afterBootFlag).Hidden = true
	detach.flags(f)
	return cmd
}
