package cli

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/pxrun/pxrun/cli/internal/output"
	"github.com/pxrun/pxrun/docs"
	"github.com/pxrun/pxrun/internal/app/manual"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/spf13/cobra"
)

// shownHeadings fit one screen.
const shownHeadings = 9

func newDocsCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "docs [PAGE | WORDS]", Short: "Print a page of the manual, or search it",
		Long: long(`Prints a page of the built-in manual, or its index. PAGE is a path that a message or a page names; its folders and
".md" are optional. WORDS list the sections that match, the best first. Write a flag without its dashes.
In a terminal, a long page opens in $PAGER (default: less).

  pxrun docs docs/guides/ssh.md
  pxrun docs replace disk`, exitOK),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE:              func(_ *cobra.Command, args []string) error { return showDocs(a, strings.Join(args, " ")) },
	}
}

func showDocs(a *app, query string) error {
	pages := manual.Load(docs.Pages, a.Changelog)
	page, found := pages.Find(query)
	switch {
	case manual.IsForDevelopers(query):
		return invalid("%q is a page for developers, which is only in pxrun's source.\nRead it in a clone of the repository, or on the repository's web page", query)
	case !found && strings.Contains(query, ".md"):
		return invalid("the manual has no page %q.\nFor the index, run: pxrun docs", query)
	case !found:
		return listHeadings(a, query, pages.Search(query))
	case a.global.json:
		return writeSections(a, page)
	case a.OutTerminal:
		return showInTerminal(a, a.look().Reflow(page.Plain()))
	}
	_, err := fmt.Fprint(a.Out, page.Text)
	return err
}

// showInTerminal prints the text itself if the text fits the screen, or if the pager fails.
func showInTerminal(a *app, text string) error {
	if height := a.height(); height > 0 && strings.Count(text, "\n") >= height {
		// Ctrl-C is a key of the pager. If pxrun ended first, the shell and the pager would share the terminal.
		defer a.Signals(make(chan os.Signal, 1))()
		pager := exec.CommandContext(context.Background(), "sh", "-c", cmp.Or(a.Env("PAGER"), "less"))
		pager.Stdin, pager.Stdout, pager.Stderr, pager.Env = strings.NewReader(text), output.Bare(a.Out), output.Bare(a.Err), a.Environ
		if pager.Run() == nil {
			return nil
		}
	}
	_, err := fmt.Fprint(a.Out, text)
	return err
}

func listHeadings(a *app, query string, found []*manual.Section) error {
	if len(found) == 0 {
		return invalid("nothing in the manual matches %q.\nTry other words. For the index, run: pxrun docs", query)
	}
	if a.global.json {
		return writeSections(a, found...)
	}
	var b strings.Builder
	for i, s := range found {
		if i == shownHeadings && a.global.verbose == 0 {
			fmt.Fprintf(&b, "\n-v lists %d more.\n", len(found)-i)
			break
		}
		fmt.Fprintf(&b, "%s\n  pxrun docs %s\n", s.Heading, s.Name())
	}
	_, err := fmt.Fprint(a.Out, b.String())
	return err
}

func writeSections(a *app, sections ...*manual.Section) error {
	type object struct {
		Type string `json:"type"`
		*manual.Section
	}
	for _, s := range sections {
		if err := report.WriteObject(a.Out, object{"manual_section", s}); err != nil {
			return err
		}
	}
	return nil
}
