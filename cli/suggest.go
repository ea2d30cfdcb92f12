package cli

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/runbooks/stock"
	"github.com/spf13/cobra"
)

// wantSubcommands makes every command that has subcommands explain a word that is none of them.
func wantSubcommands(cmd *cobra.Command) {
	for _, child := range cmd.Commands() {
		wantSubcommands(child)
	}
	check := cmd.Args
	if !cmd.HasSubCommands() || !cmd.HasParent() || check == nil {
		return
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		err := check(cmd, args)
		if err == nil || len(args) == 0 {
			return err
		}
		hint := didYouMean(args[0], commandNames(cmd))
		return invalid("unknown command %q of %s%s\nSee: %s --help", args[0], commandName(cmd), hint, cmd.CommandPath())
	}
}

// describes has, for each command that lists things, the subcommand that describes one of them.
var describes = map[string]string{"modules": "show", "runbooks": "args", "runs": "show"}

// checked is one of cobra's checks of the number of arguments. It names the first one that is missing or too many.
func checked(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if check(cmd, args) == nil {
			return nil
		}
		usage := "Usage: " + cmd.UseLine() + "\nSee: " + cmd.CommandPath() + " --help"
		for n := len(args) - 1; n >= 0; n-- {
			if check(cmd, args[:n]) == nil {
				return invalid("unexpected argument %q\n%s", args[n], usage)
			}
		}
		names := strings.Fields(strings.ReplaceAll(cmd.Use, "...", ""))
		return invalid("missing argument %s\n%s", names[min(1+len(args), len(names)-1)], usage)
	}
}

// findCommand is the command that some words name below another. Words after one without subcommands are its arguments.
func findCommand(cmd *cobra.Command, words []string) (*cobra.Command, error) {
	found, rest, err := cmd.Find(words)
	if err == nil && found.HasSubCommands() {
		err = found.ValidateArgs(rest)
	}
	return found, err
}

// didYouMean is a line below the error, or nothing.
func didYouMean(given string, among []string) string {
	if name := diag.Suggest(given, among); name != "" {
		return "\nDid you mean: " + name
	}
	return ""
}

// commandNames are the names of the subcommands of a command.
func commandNames(cmd *cobra.Command) []string {
	var names []string
	for _, child := range cmd.Commands() {
		if !child.Hidden {
			names = append(names, child.Name())
		}
	}
	return names
}

// builtInRunbookFor is the built-in runbook that a word names or means. It is empty for other words.
func builtInRunbookFor(word string) string {
	name := strings.ReplaceAll(word, "-", "_")
	if name == "upgrade" || name == "update" {
		name = "rolling_upgrade"
	}
	if !slices.Contains(stock.Names(), name) {
		return ""
	}
	return name
}

// unknownCommand explains a word that is no command.
func unknownCommand(root *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if name := builtInRunbookFor(args[0]); name != "" {
		return invalid("unknown command %q\n%s is a built-in runbook. See: pxrun apply --help", args[0], name)
	}
	return invalid("unknown command %q%s\nSee: pxrun --help", args[0], didYouMean(args[0], commandNames(root)))
}

// flagError explains a flag that a command does not have, or a value that it does not take.
func flagError(cmd *cobra.Command, err error) error {
	if words := cmd.Flags().Args(); !cmd.HasParent() && len(words) > 0 {
		return unknownCommand(cmd, words) // "pxrun upgrade --lab": the command is the mistake, not the flag
	}
	hint := ""
	if given, ok := strings.CutPrefix(err.Error(), "unknown flag: --"); ok {
		if name := diag.Suggest(given, flagNames(cmd)); name != "" && given != "no-"+name {
			hint = "\nDid you mean: --" + name
		}
	}
	return invalid("%w%s\nSee: %s --help", err, hint, cmd.CommandPath())
}
