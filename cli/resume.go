package cli

import (
	"github.com/spf13/cobra"
)

func newResumeCommand(a *app) *cobra.Command {
	var o runOptions
	cmd := &cobra.Command{
		Use: "resume [RUN]", Short: "Go on with a run that was interrupted or failed", GroupID: groupRun,
		Long: long(`Goes on with a run: with RUN (an id or the beginning or end of one), else with the last one that did not end well. One that was
given up before its first task counts only by its id: there is nothing of it to go on with. If several are unfinished, resume asks
which; with --auto-approve it takes the newest. --arg changes an argument of the runbook for the rest of the run.

What was to be done comes from the journal, how things are from the hosts: what is done already is not planned again. Works after an
interrupt, a failure, a crash and kill -9. The plan is shown and asked about as with apply.

With -i the run may be one of another machine: its record is read from the nodes. It is taken over only if its controller is dead, which
takes up to two minutes to tell. See docs/records.md.

Values of sensitive variables and arguments are not on record: resume asks for them, or give them again with --var, --var-file, the
environment or --arg.`,
			exitOK, exitFailed, exitUnreachable, exitPartly, exitRefused, exitInterrupted),
		Args: checked(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, signals, stop := twoStage(cmd.Context(), a.Streams)
			defer stop()
			return a.controller(o.network).Resume(ctx, optional(args), o.request(a), signals)
		},
	}
	f := cmd.Flags()
	o.recordFlags(f)
	f.StringVar(&o.Script.File, "script", "", "where the run's Lua runbook is on this machine: a `FILE`")
	f.StringArrayVar(&o.Arguments, "arg", nil, "change an argument of the runbook: `NAME=VALUE`; may be given more than once")
	f.BoolVar(&o.AutoApprove, "auto-approve", false, "go on without asking")
	f.IntVar(&o.Parallelism, "parallelism", 32, "how many hosts are worked on at once")
	return cmd
}
