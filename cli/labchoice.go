package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/background"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/suggest"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/spf13/cobra"
)

// labVariable stands for --lab where the command line does not decide.
const labVariable = "PXRUN_LAB"

// chooseLab sets --lab from the environment. Nothing else reads the variable.
func (a *app) chooseLab(cmd *cobra.Command, args []string) error {
	flags := cmd.Flags()
	if flags.Lookup("lab") == nil || a.practice != nil {
		return nil
	}
	if heedsLabVariable(cmd) {
		switch strings.ToLower(a.Env(labVariable)) {
		case "", "0", "false", "no", "off":
		case "1", "true", "yes", "on":
			a.labByVariable = true
			if err := flags.Set("lab", "true"); err != nil {
				return err
			}
		default: // a typo must not lead to the real hosts
			return invalid("invalid value of %s: use 1 for the lab, or 0 for the real hosts", labVariable)
		}
	}
	if dash := cmd.ArgsLenAtDash(); dash >= 0 && !flags.Changed("lab") && slices.ContainsFunc(args[dash:], hasLabFlag) {
		return invalid("--lab comes after --, so this command would connect to the real hosts.\n" +
			"For the lab, put --lab before --. For the real hosts, put --lab=false there.")
	}
	lab, err := flags.GetBool("lab")
	a.onLab.Store(lab)
	return err
}

// heedsLabVariable is false for a process whose parent has decided, and for forms of a command that reach no host.
func heedsLabVariable(cmd *cobra.Command) bool {
	given := cmd.Flags().Changed
	child := given(background.WorkerFlag) || given(afterBootFlag) || commandName(cmd) == "schedule work"
	offline := given("example") || given("blank") || given("ansible")
	local := commandName(cmd) == "doctor" && !given("report")
	return !given("lab") && !child && !offline && !local
}

// hasLabFlag reports whether an argument, which may be a line for a shell, has the word --lab.
func hasLabFlag(arg string) bool {
	return slices.ContainsFunc(strings.Fields(arg), func(word string) bool {
		return word == "--lab" || strings.HasPrefix(word, "--lab=")
	})
}

// noteUnusedLab warns a person who may have forgotten --lab.
func (a *app) noteUnusedLab(ctx context.Context, doc *runbooks.Document) {
	if a.ErrTerminal && a.labRuns(ctx, doc) {
		a.note("A lab of this site is running, but without --lab this command connects to the real hosts.")
	}
}

// failureText is an error with commands that reach the same state folder and the same hosts.
func (a *app) failureText(err error) string {
	text := a.secrets.Redact(explain(err))
	if !hasLabFlag(text) { // or else it tells the two apart by itself
		return a.look().Advice(text)
	}
	if a.labByVariable {
		text += "\n" + labVariable + " is set, which has the same effect as --lab. For the real hosts, add --lab=false."
	}
	return suggest.Complete(text, a.stateFlag())
}

// question makes a question say that it is about the lab.
func (a *app) question(text string) string {
	if !a.onLab.Load() {
		return text
	}
	if head, asks := strings.CutSuffix(text, "?"); asks {
		return head + " " + report.InLab + "?"
	}
	return text + " " + report.InLab
}
