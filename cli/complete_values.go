package cli

import (
	"cmp"
	"slices"
	"strings"
	"unicode"

	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/spf13/cobra"
)

// registerValues adds the completion of --arg and --accept to a command and its subcommands.
func (c complete) registerValues(cmd *cobra.Command) {
	// Both calls fail only if the command lacks the flag.
	_ = cmd.RegisterFlagCompletionFunc("arg", c.runbookArguments)
	_ = cmd.RegisterFlagCompletionFunc("accept", c.problems)
	for _, child := range cmd.Commands() {
		c.registerValues(child)
	}
}

// selectedRunbook is the runbook to which a command passes --arg; "" if it is not known.
func (c complete) selectedRunbook(cmd *cobra.Command, args []string, site siteNames) string {
	switch commandName(cmd) {
	case "maintenance":
		return "maintenance"
	case "plan", "apply", "drift", "rehearse":
		name, _ := lists.Find(args, site.hasRunbook)
		return cmp.Or(name, site.defaultRunbook(commandName(cmd)))
	case "schedule plan", "schedule run":
		for _, s := range cmp.Or(site.document(), &runbooks.Document{}).Schedules {
			if s.Name == optional(args) {
				return s.Runbook
			}
		}
	case "resume", "release":
		return c.runbookOfRun(optional(args))
	}
	return ""
}

func (c complete) runbookOfRun(word string) string {
	store, err := c.app.store()
	if err != nil {
		return ""
	}
	id, err := store.Find(word)
	if err != nil {
		return ""
	}
	record, err := store.Load(id)
	if err != nil {
		return ""
	}
	return record.Runbook
}

// runbookArguments completes NAME=, and then the argument's fixed values.
func (c complete) runbookArguments(cmd *cobra.Command, args []string, given string) ([]string, cobra.ShellCompDirective) {
	doc := c.site(cmd, args)
	site := siteNames{func() *runbooks.Document { return doc }}
	runbook := c.selectedRunbook(cmd, args, site)
	var words []string
	name, _, hasName := strings.Cut(given, "=")
	if !hasName {
		for _, arg := range lists.Map(site.arguments(runbook), fleet.ArgumentOf) {
			if !arg.Sensitive {
				summary, _, _ := strings.Cut(arg.Description, ". ")
				words = append(words, arg.Name+"=\t"+summary)
			}
		}
		return starting(words, given), cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	}
	arg, _ := site.argument(runbook, name)
	values := arg.Choices
	if arg.Nodes {
		values = nodeNames(doc)
	} else if arg.Type == "bool" {
		values = []string{"true", "false"}
	}
	before := given[:strings.LastIndexAny(given, "=,")+1]
	for _, value := range values {
		words = append(words, before+value)
	}
	return starting(words, given), cobra.ShellCompDirectiveNoFileComp
}

func nodeNames(doc *runbooks.Document) (names []string) {
	if doc != nil {
		for _, cluster := range doc.Site.Clusters {
			names = append(names, cluster.Nodes...)
		}
	}
	return names
}

// problems completes the name of a problem part by part, as far as the catalogue and the site know the parts.
func (c complete) problems(cmd *cobra.Command, args []string, given string) ([]string, cobra.ShellCompDirective) {
	nodes := append(nodeNames(c.site(cmd, args)), "NODE")
	depth := strings.Count(given, ":") + 1
	var words []string
	for _, entry := range lists.Filter(checks.All(), func(e checks.Entry) bool { return e.Accept != checks.Never }) {
		for _, form := range entry.Forms {
			parts := strings.SplitAfter(form, ":")
			start := strings.Join(parts[:min(depth, len(parts))], "")
			for _, node := range nodes {
				if word := strings.ReplaceAll(start, "NODE", node); !strings.ContainsFunc(word, unicode.IsUpper) {
					words = lists.AppendNew(words, word)
				}
			}
		}
	}
	words = starting(words, given)
	if slices.ContainsFunc(words, func(word string) bool { return strings.HasSuffix(word, ":") }) {
		return words, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	}
	return words, cobra.ShellCompDirectiveNoFileComp
}

// faultFlag completes KIND:HOST.
func (c complete) faultFlag(cmd *cobra.Command, args []string, given string) ([]string, cobra.ShellCompDirective) {
	words := c.faults(cmd, nil)
	if kind, _, hasKind := strings.Cut(given, ":"); hasKind {
		words = lists.Map(nodeNames(c.site(cmd, args)), func(node string) string { return kind + ":" + node })
	}
	return starting(words, given), cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
}
