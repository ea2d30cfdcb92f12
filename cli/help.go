package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// long is a command's help text with its exit codes. The codes 3 and 130 are possible everywhere.
func long(text string, codes ...int) string {
	return strings.TrimSpace(text) + "\n\n" + exitHelp(append(codes, exitInvalid)...)
}

// overview is the help of pxrun itself. It fits 40 lines of 80 columns.
func overview(root *cobra.Command, groups []commandGroup) string {
	var full, brief []section
	for _, g := range groups {
		s := section{title: g.title}
		for _, cmd := range g.commands {
			s.rows = append(s.rows, row{cmd.Name(), cmd.Short})
		}
		if g.brief {
			brief = append(brief, s)
		} else {
			full = append(full, s)
		}
	}
	return root.Short + ".\n\nUsage: pxrun COMMAND [flags]\n\n" + listing(append(full, folded("More commands", brief))) + `
Your .hcl files are the "site". pxrun reads them from the current folder or
-i PATH. With --lab or PXRUN_LAB=1, commands work on simulated nodes instead.

  pxrun docs WORDS       search the manual, or print a docs/... page
  pxrun COMMAND --help   what a command does, with its flags and examples
  pxrun help all         all commands and the global flags
  pxrun help exit-codes  what each exit status means
`
}

// addHelp fits every help text to the terminal's width. Help for a command that does not exist is refused.
func (a *app) addHelp(root *cobra.Command, groups []commandGroup) {
	root.SetHelpCommand(newHelpCommand(a, groups[len(groups)-1].title))
	root.InitDefaultHelpCmd()
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		if cmd, a.helpErr = findCommand(cmd, cmd.Flags().Args()); a.helpErr != nil {
			return
		}
		text := cmd.Long + "\n\n" + usageOf(cmd)
		if cmd == root {
			text = overview(root, groups)
		}
		_, _ = io.WriteString(a.Out, a.look().Reflow(text))
	})
}

func usageOf(cmd *cobra.Command) string {
	showAsSwitches(cmd.LocalFlags())
	showAsSwitches(cmd.InheritedFlags())
	return cmd.UsageString()
}

// showAsSwitches hides the method IsBoolFlag, for which pflag would append "[=true|false]" to a flag's name.
func showAsSwitches(flags *pflag.FlagSet) *pflag.FlagSet {
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() == "bool" {
			f.Value = struct{ pflag.Value }{f.Value}
		}
	})
	return flags
}

func newHelpCommand(a *app, group string) *cobra.Command {
	return &cobra.Command{
		Use: "help [COMMAND | all | exit-codes]", Short: "Show the help of a command", GroupID: group,
		Long: long(`Shows a command's help, as COMMAND --help does. "pxrun help all" lists all commands and the global flags. "pxrun help
exit-codes" explains each exit status.`, exitOK),
		RunE: func(cmd *cobra.Command, args []string) error {
			topics := map[string]string{"all": usageOf(cmd.Root()), "exit-codes": exitHelp() + "\n"}
			if text, ok := topics[strings.Join(args, " ")]; ok {
				_, err := fmt.Fprint(a.Out, a.look().Reflow(text))
				return err
			}
			target, err := findCommand(cmd.Root(), args)
			if err != nil {
				return err
			}
			return target.Help()
		},
	}
}
