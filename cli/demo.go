package cli

import (
	"context"
	"io"
	"os"
	"strings"

	"github.com/pxrun/pxrun/cli/internal/demo"
	"github.com/spf13/cobra"
)

func newDemoCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "demo", Short: "Watch an upgrade of a simulated cluster", Args: checked(cobra.NoArgs),
		Long: long(`Upgrades three simulated nodes in about 30 seconds, while their guests keep running. The demo touches none of your
hosts, sites, labs or runs, and leaves no files behind.`, exitOK, exitFailed, exitInterrupted),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if a.global.json {
				return invalid("the demo does not support --json\nRun: pxrun demo")
			}
			ctx, stop := interruptible(cmd.Context(), a.Streams)
			defer stop()
			if a.SurviveBrokenPipe != nil {
				a.SurviveBrokenPipe() // to clean up
			}
			return demo.Run(ctx, a.Out, a.demoCommand)
		},
	}
}

// demoCommand runs a command of the demo. Of the user's environment it gets only what decides how the output looks.
func (a *app) demoCommand(ctx context.Context, args []string, out io.Writer, screen bool) int {
	s := Streams{
		Modules: a.Modules, In: strings.NewReader(""), Out: out, Err: out, Now: a.Now,
		OutTerminal: screen && a.OutTerminal, Width: a.Width, Height: a.Height,
		Signals: func(chan<- os.Signal) func() { return func() {} },
	}
	for _, name := range []string{"TERM", "NO_COLOR", "LC_ALL", "LC_CTYPE", "LANG"} {
		s.Environ = append(s.Environ, name+"="+a.Env(name))
	}
	if a.global.noColor {
		args = append(args, "--no-color")
	}
	return (&app{Streams: s}).main(ctx, args)
}
