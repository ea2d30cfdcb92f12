package cli

import (
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// scriptTime is how long a runbook may take where nobody says.
const scriptTime = 24 * time.Hour

func newRunCommand(a *app) *cobra.Command {
	var o runOptions
	cmd := &cobra.Command{
		Use: "run FILE.lua -i PATH [-- ARGUMENT...]", Short: "Run a runbook that is written in Lua", GroupID: groupRun,
		Long: long(`Runs a Lua script against a site. The script looks at hosts, performs tasks of any module, and decides what comes next: see
docs/lua-runbooks.md. What stands after -- is in its table args: name=value under its name, everything else in order.

A task that would change something is shown and asked about before it is performed, and so is a command that may change a host.
Where nobody can be asked, such as in CI, that needs --auto-approve. --check shows what would be changed and changes nothing.

Interrupts and "pxrun resume" work as with apply. What was done inside of a step("name", …) is not done again.

  pxrun run patch.lua -i site.hcl --lab --auto-approve
  pxrun run patch.lua -i site.hcl --check -- pve1 reboot=no`, exitOK, exitFailed, exitChanges, exitUnreachable, exitPartly, exitRefused, exitInterrupted),
		RunE: func(cmd *cobra.Command, args []string) error {
			if dash := cmd.ArgsLenAtDash(); dash >= 0 {
				args, o.Script.Words = args[:dash], args[dash:]
			}
			if len(args) != 1 {
				return invalid("run needs one Lua file; what the script is told stands after --\nSee: pxrun run --help")
			}
			o.Script.File = args[0]
			ctx, signals, stop := twoStage(cmd.Context(), a.Streams)
			defer stop()
			return a.controller(o.network).Run(ctx, o.request(a), signals)
		},
	}
	o.scriptFlags(cmd.Flags())
	cmd.Flags().BoolVar(&o.Script.Check, "check", false, "change nothing: show what would be changed, and exit 2 if that is anything")
	cmd.Flags().BoolVar(&o.AutoApprove, "auto-approve", false, "change things without asking")
	cmd.Flags().DurationVar(&o.Script.Timeout, "timeout", scriptTime, "end the script after this `TIME`")
	return cmd
}

func (o *runOptions) scriptFlags(f *pflag.FlagSet) {
	o.site.flags(f)
	o.network.flags(f)
	o.limitFlag(f)
	f.StringVar(&o.Script.Cluster, "cluster", "", "the cluster to work on, if the site has more than one")
	f.BoolVar(&o.Script.HTTP, "http", false, "let the script ask servers with http.get and http.post")
}

// oneDash lets --check be written with one dash.
func oneDash(args []string) []string {
	args = slices.Clone(args)
	for i, arg := range args {
		if arg == "--" {
			break
		}
		if arg == "-check" {
			args[i] = "--check"
		}
	}
	return args
}
