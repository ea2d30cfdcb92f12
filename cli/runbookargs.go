package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/runbooks"
)

// screenOfArguments is how many arguments a terminal shows before it only names the less usual ones.
const screenOfArguments = 15

func runRunbooksArgs(ctx context.Context, a *app, o siteOptions, name string) error {
	all, err := a.listedRunbooks(ctx, o)
	if err != nil {
		return err
	}
	names := lists.Map(all, func(r stockObject) string { return r.Name })
	i := slices.Index(names, name)
	if i < 0 {
		return invalid("%q is not a runbook.%s\nSee: pxrun runbooks", name, diag.DidYouMean(name, names))
	}
	book, arguments := all[i], []fleet.Argument{}
	if book.BuiltIn && book.arguments == nil {
		book.arguments = runbooks.BuiltInArguments(name)
	}
	for _, declared := range book.arguments {
		arg := fleet.ArgumentOf(declared)
		arg.Description, arg.Default = a.secrets.Redact(arg.Description), a.secrets.Redact(arg.Default)
		arguments = append(arguments, arg)
	}
	if a.global.json {
		return report.WriteObject(a.Out, struct {
			stockObject
			Arguments []fleet.Argument `json:"arguments"`
		}{book, arguments})
	}
	text := "This runbook takes no arguments.\n"
	if len(arguments) > 0 {
		fold := a.OutTerminal && a.global.verbose == 0 && len(arguments) > screenOfArguments
		text = listing(argumentSections(arguments, fold)) + "\nSet an argument with: pxrun apply " + name + " --arg NAME=VALUE\n"
	}
	if book.Unsure {
		text += "\nThe site's files have errors, so this list may be wrong. See: pxrun validate\n"
	}
	heading := strings.TrimSuffix(name+": "+report.Clean(book.Description), ": ")
	_, err = fmt.Fprint(a.Out, a.look().Hang(heading+"\n\n"+text))
	return err
}

// argumentSections are the required arguments, the usual ones, and then each group, all in their declared order.
func argumentSections(arguments []fleet.Argument, fold bool) []section {
	first, groups := []section{{title: "Required arguments"}, {title: "Common arguments"}}, []section{}
	for _, arg := range arguments {
		r, group := row{arg.Name, report.Clean(describeArgument(arg))}, report.Clean(arg.Group)
		switch i := slices.IndexFunc(groups, func(s section) bool { return s.title == group }); {
		case arg.Required:
			first[0].rows = append(first[0].rows, r)
		case group == "":
			first[1].rows = append(first[1].rows, r)
		case i < 0:
			groups = append(groups, section{group, []row{r}})
		default:
			groups[i].rows = append(groups[i].rows, r)
		}
	}
	if fold {
		return append(first, folded("More arguments (-v describes them)", groups))
	}
	return append(first, groups...)
}

func describeArgument(arg fleet.Argument) string {
	notes := []string{arg.Type}
	if arg.Default != "" {
		notes = append(notes, "default "+arg.Default)
	}
	if slices.ContainsFunc(arg.Choices, func(c string) bool { return !strings.Contains(arg.Description, c) }) {
		notes = append(notes, "choices: "+strings.Join(arg.Choices, ", "))
	}
	if arg.Sensitive {
		notes = append(notes, "sensitive: set "+runbooks.ArgumentPrefix+arg.Name)
	}
	return strings.TrimSpace(arg.Description + " (" + strings.Join(notes, "; ") + ")")
}
