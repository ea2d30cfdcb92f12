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
		Use: "run FILE.lua -i PATH [-- ARGUMENT...]", Short: "Run a runbook that is written in Lua",
		Long: long(`Runs a Lua script against a site. The script reads hosts, runs tasks of any module, and decides what comes next: see
docs/lua-runbooks.md. Words after -- go into its table args: name=value by name, the others in order.

A task or command that may change a host is shown first and needs approval. Without a terminal, such as in CI, use --auto-approve.
--check shows what would change and changes nothing.

Interrupts and "pxrun resume" work as with apply. A completed step("name", …) is not repeated.

  pxrun run patch.lua -i site.hcl --lab --auto-approve
  pxrun run patch.lua -i site.hcl --check -- pve1 reboot=no`, exitOK, exitFailed, exitChanges, exitUnreachable, exitPartly, exitRefused, exitInterrupted),
		RunE: func(cmd *cobra.Command, args []string) error {
			if dash := cmd.ArgsLenAtDash(); dash >= 0 {
				args, o.Script.Words = args[:dash], args[dash:]
			}
			if len(args) != 1 {
				return invalid("run needs one Lua file; put the script's arguments after --\nSee: pxrun run --help")
			}
			o.Script.File = args[0]
			ctx, signals, stop := twoStage(cmd.Context(), a.Streams)
			defer stop()
			return a.controller(o.network).Run(ctx, o.request(a), signals)
		},
	}
	o.scriptFlags(cmd.Flags())
	cmd.Flags().BoolVar(&o.Script.Check, "check", false, "only show what would change; exit 2 if anything would")
	cmd.Flags().BoolVar(&o.AutoApprove, "auto-approve", false, "make changes without asking")
	cmd.Flags().DurationVar(&o.Script.Timeout, "timeout", scriptTime, "end the script after this `TIME`")
	return cmd
}

func (o *runOptions) scriptFlags(f *pflag.FlagSet) {
	o.site.flags(f)
	o.network.flags(f)
	o.limitFlag(f)
	f.StringVar(&o.Script.Cluster, "cluster", "", "the cluster to work on, if the site has more than one")
	f.BoolVar(&o.Script.HTTP, "http", false, "allow HTTP requests")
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
