package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/pxrun/pxrun/runbooks/stock"
	"github.com/spf13/cobra"
)

func newRunbooksCommand(a *app) *cobra.Command {
	var o siteOptions
	cmd := &cobra.Command{
		Use: "runbooks", Short: "List the runbooks and their arguments",
		Long: long(`Lists the site's runbooks and the built-in runbooks. Run one with "pxrun apply NAME", or use it as a task in your own
runbook.

  pxrun runbooks args rolling_upgrade
  pxrun apply rolling_upgrade --arg containers=auto`, exitOK),
		Args: checked(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return runRunbooksList(cmd.Context(), a, o) },
	}
	list := &cobra.Command{
		Use: "list", Short: "List the runbooks",
		Long: long("Lists the runbooks of the site in -i or the current folder, and the built-in runbooks.", exitOK),
		Args: checked(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return runRunbooksList(cmd.Context(), a, o) },
	}
	args := &cobra.Command{
		Use: "args NAME", Short: "List the arguments of a runbook",
		Long: long(`Lists the arguments of a runbook: first the required and common ones, then the others by topic. On a terminal, a long
list describes the others only with -v.`, exitOK),
		Args: checked(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error { return runRunbooksArgs(cmd.Context(), a, o, args[0]) },
	}
	show := &cobra.Command{
		Use: "show NAME", Short: "Print the source of a built-in runbook",
		Long: long(`Prints the source of a built-in runbook, which you can copy into your site and customize. -v includes older arguments
that "accept" blocks have replaced. "pxrun runbooks args NAME" shows only the arguments.`, exitOK),
		Args: checked(cobra.ExactArgs(1)),
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			return stock.Names(), cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(_ *cobra.Command, args []string) error { return runRunbooksShow(a, args[0]) },
	}
	o.flags(cmd.Flags())
	o.flags(list.Flags())
	o.flags(args.Flags())
	cmd.AddCommand(list, args, show)
	return cmd
}

// stockObject is a runbook in the JSON form.
type stockObject struct {
	Type        string `json:"type"`
	Name        string `json:"name"`
	Description string `json:"description"`
	Source      string `json:"source,omitempty"`
	BuiltIn     bool   `json:"built_in"`
	// Unsure says that the site's files have errors, so that a runbook of it may not be read whole.
	Unsure bool `json:"files_have_errors,omitempty"`

	arguments []runbooks.Argument // of the site's own
}

// listedRunbooks are those of the site, then the built-in ones that it does not replace. Files that merely lie in the
// current folder may be wrong or lack variables: their runbooks are listed as far as they are known.
func (a *app) listedRunbooks(ctx context.Context, o siteOptions) ([]stockObject, error) {
	var all []stockObject
	var site *runbooks.Document
	named := len(a.global.inventory) > 0
	if own, _ := runbooks.Peek(o.files(a)); named || len(own) > 0 || a.hasLibraries(ctx, o) {
		doc, problems, err := a.read(ctx, o, false)
		if err == nil && named {
			err = a.tell(problems)
		}
		if err != nil {
			return nil, err
		}
		site = doc
		doc = cmp.Or(doc, &runbooks.Document{})
		loaded := map[string]runbooks.RunbookInfo{}
		for _, r := range slices.Concat(doc.Runbooks, doc.LibraryRunbooks) {
			if loaded[r.Name] = r; !r.BuiltIn && !slices.Contains(own, r.Name) {
				own = append(own, r.Name) // it came through a pipe, or from a library
			}
		}
		for _, name := range own {
			all = append(all, stockObject{
				Type: "runbook", Name: name, Description: a.secrets.Redact(loaded[name].Description),
				Unsure: problems.HasErrors(), arguments: loaded[name].Arguments,
			})
		}
	}
	for _, name := range stock.Names() {
		if !slices.ContainsFunc(all, func(r stockObject) bool { return r.Name == name }) {
			all = append(all, stockObject{
				Type: "runbook", Name: name, Description: stock.Description(name), BuiltIn: true,
				arguments: site.ArgumentsWithDefaults(name),
			})
		}
	}
	return all, nil
}

func runRunbooksList(ctx context.Context, a *app, o siteOptions) error {
	all, err := a.listedRunbooks(ctx, o)
	if err != nil {
		return err
	}
	width := 0
	for _, r := range all {
		width = max(width, len(r.Name))
	}
	for _, r := range all {
		line := strings.TrimSpace(fmt.Sprintf("%-*s  %s", width, r.Name, report.Clean(r.Description)))
		if r.BuiltIn && !all[0].BuiltIn {
			line += " (built in)"
		}
		if a.global.json {
			err = report.WriteObject(a.Out, r)
		} else {
			_, err = fmt.Fprintln(a.Out, a.look().Hang(line))
		}
		if err != nil {
			return err
		}
	}
	if a.OutTerminal && !a.global.json {
		_, err = fmt.Fprintln(a.Out, "\nList a runbook's arguments with: pxrun runbooks args NAME")
	}
	return err
}

func runRunbooksShow(a *app, name string) error {
	text, ok := stock.Source(name)
	if !ok {
		return invalid("%q is not a built-in runbook.%s\nYour own runbooks are in your .hcl files. See: pxrun runbooks",
			name, diag.DidYouMean(name, stock.Names()))
	}
	if a.global.json {
		return report.WriteObject(a.Out, stockObject{"runbook", name, stock.Description(name), string(text), true, false, nil})
	}
	_, err := fmt.Fprintln(a.Out, strings.TrimSpace(string(text)))
	return err
}
