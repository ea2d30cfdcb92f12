package cli

import (
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/luafile"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func newRunCommand(a *app) *cobra.Command {
	var o runOptions
	var check bool
	cmd := &cobra.Command{
		Use: "run FILE.lua -i PATH [-- ARGUMENT...]", Short: "Run a runbook that is written in Lua",
		Long: long(`Runs a Lua script against a site. The script can read hosts, run tasks of any module, and act on the results. See
docs/guides/lua-runbooks.md.

The script gets the arguments after -- in the table "args": name=value under its name, and the others by position.

A task or command that may change a host is shown first and needs approval. Without a terminal, such as in CI, use
--auto-approve.

Ctrl-C and "pxrun resume" work as they do for "pxrun apply". A completed step("name", …) is not repeated.

To schedule or rehearse the script, or to run it on several clusters, declare it in the site:

  runbook "patch" { script = "patch.lua" }

  pxrun run patch.lua -i . --lab --auto-approve
  pxrun run patch.lua -i . --check -- pve1 reboot=no`, exitOK, exitFailed, exitChanges, exitUnreachable, exitPartly, exitRefused, exitInterrupted),
		RunE: func(cmd *cobra.Command, args []string) error {
			if dash := cmd.ArgsLenAtDash(); dash >= 0 {
				args, o.Script.Words = args[:dash], args[dash:]
			}
			if len(args) != 1 {
				return invalid("pxrun run needs one Lua file; put the script's arguments after --\nSee: pxrun run --help")
			}
			o.Script.File = args[0]
			o.Script.Stepwise = true
			ctx, signals, stop := twoStage(cmd.Context(), a.Streams)
			defer stop()
			c := a.controller(o.network)
			if check {
				return c.Check(ctx, o.request(a), signals)
			}
			_, err := c.Apply(ctx, o.request(a), signals)
			return err
		},
	}
	o.scriptFlags(cmd.Flags())
	cmd.Flags().BoolVar(&check, "check", false, "only show what would change; exit with status 2 if there are changes")
	cmd.Flags().BoolVar(&o.AutoApprove, "auto-approve", false, "make changes without asking for approval")
	cmd.Flags().DurationVar(&o.Script.Timeout, "timeout", controller.ScriptTime, "stop the script after this `TIME`")
	return cmd
}

func (o *runOptions) scriptFlags(f *pflag.FlagSet) {
	o.site.flags(f)
	o.network.flags(f)
	o.limitFlag(f)
	acceptFlag(f, &o.Accept)
	f.StringVar(&o.Script.Cluster, "cluster", "", "the cluster to work on, if the site has more than one")
	f.BoolVar(&o.Script.HTTP, "http", false, "allow HTTP requests")
}

// takeScript lets plan and apply name a Lua file in the place of a runbook. It returns the other words.
func (o *runOptions) takeScript(words []string) ([]string, error) {
	if len(words) == 0 || !luafile.Is(words[0]) {
		return words, nil
	}
	cluster := o.split.Clusters.One()
	switch {
	case len(o.Only)+len(o.Tags)+len(o.SkipTags) > 0:
		return nil, invalid("%s is a script, so --only, --tags and --skip-tags cannot be used", words[0])
	case cluster == "" && len(o.split.Clusters) > 0:
		return nil, needsDeclaration("a run on several clusters", words[0])
	}
	o.Script = controller.Script{File: words[0], Words: o.Arguments, Cluster: cluster, Timeout: controller.ScriptTime}
	o.Arguments = nil
	o.split.Clusters = nil
	return words[1:], nil
}

func needsDeclaration(what, file string) error {
	return invalid("%s needs a runbook that is declared in the site.\nDeclare the script, and use that name: runbook \"NAME\" { script = %q }", what, file)
}
