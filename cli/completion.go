package cli

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/spf13/cobra"
)

var shells = []string{"bash", "zsh", "fish", "powershell"}

// knownShell wants the name of one shell, and says which there are.
func knownShell(_ *cobra.Command, args []string) error {
	const there = "Use bash, zsh, fish or powershell: pxrun completion bash"
	switch {
	case len(args) == 0:
		return invalid("the \"completion\" command needs the name of a shell\n%s", there)
	case len(args) > 1:
		return invalid("completion takes one shell, not %d\n%s", len(args), there)
	case !slices.Contains(shells, args[0]):
		return invalid("there is no completion for %q.%s\n%s", args[0], diag.DidYouMean(args[0], shells), there)
	}
	return nil
}

func newCompletionCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "completion SHELL", Short: "Print a shell completion script",
		Long: long(`Prints a script for tab completion. SHELL is bash, zsh, fish or powershell.

  bash:  pxrun completion bash > /etc/bash_completion.d/pxrun
  zsh:   pxrun completion zsh > "${fpath[1]}/_pxrun"
  fish:  pxrun completion fish > ~/.config/fish/completions/pxrun.fish`, exitOK),
		Args:      knownShell,
		ValidArgs: shells,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch root := cmd.Root(); args[0] {
			case "bash":
				return root.GenBashCompletionV2(a.Out, true)
			case "zsh":
				return root.GenZshCompletion(a.Out)
			case "fish":
				return root.GenFishCompletion(a.Out, true)
			default:
				return root.GenPowerShellCompletionWithDesc(a.Out)
			}
		},
	}
}
