package cli

import (
	"io"
	"strings"

	"github.com/spf13/cobra"
)

// wrapHelp fits every help text to the terminal's width. Help for a command that does not exist is refused.
func (a *app) wrapHelp(root *cobra.Command) {
	help := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if cmd, a.helpErr = findCommand(cmd, cmd.Flags().Args()); a.helpErr != nil {
			return
		}
		out := cmd.OutOrStdout()
		var text strings.Builder
		cmd.SetOut(&text)
		help(cmd, args)
		cmd.SetOut(out)
		_, _ = io.WriteString(out, a.look().Reflow(text.String()))
	})
}
