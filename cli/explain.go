package cli

import (
	"fmt"

	checkdocs "github.com/pxrun/pxrun/internal/app/explain"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/spf13/cobra"
)

func newExplainCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "explain [NAME]", Short: "Explain a problem, its fix, and the risk of accepting it",
		Long: long(`Explains a problem, its fix, and the risk of accepting it. NAME is a check, or a problem name from "pxrun status" or an
error message. Without NAME, the command lists all checks.

  pxrun explain zfs:pve2:tank`, exitOK),
		Args: checked(cobra.MaximumNArgs(1)),
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			return lists.Map(checks.All(), func(e checks.Entry) string { return e.Name }), cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return listChecks(a)
			}
			return explainProblem(a, args[0])
		},
	}
}

func listChecks(a *app) error {
	if a.global.json {
		return writeChecks(a, checkdocs.All()...)
	}
	rows := lists.Map(checkdocs.All(), func(p checkdocs.Page) row { return row{p.Check, p.Summary} })
	_, err := fmt.Fprintln(a.Out, a.look().Hang(listing([]section{{"Checks", rows}})+"\nExplain a check with: pxrun explain NAME"))
	return err
}

func explainProblem(a *app, name string) error {
	entry, err := checks.Lookup(checks.CheckOf(name))
	if err != nil {
		return invalid("%s", err)
	}
	page := checkdocs.Of(entry)
	if a.global.json {
		return writeChecks(a, page)
	}
	text := a.look().Reflow(page.Text())
	if checks.Validate(name) == nil {
		text += fmt.Sprintf(`
To accept this problem for one command, add: --accept '%s'
To accept it for all commands, add this block to the site:

  accept %[1]q {
    reason = "why it can wait"
  }
`, name)
	}
	_, err = fmt.Fprint(a.Out, text)
	return err
}

func writeChecks(a *app, pages ...checkdocs.Page) error {
	type object struct {
		checkdocs.Page
		Type string `json:"type"`
	}
	for _, p := range pages {
		if err := report.WriteObject(a.Out, object{p, "check"}); err != nil {
			return err
		}
	}
	return nil
}
