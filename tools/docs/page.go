package main

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/topic"
	"github.com/pxrun/pxrun/internal/base/docwidth"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
)

const header = "<!-- Generated -->\n"

// pageOfManual is how a module's text, which a terminal shows too, names another page.
var pageOfManual = regexp.MustCompile("`docs/([a-z/-]+\\.md(?:#[a-z-]+)?)`")

// codeOrPlaceholder finds a placeholder such as <id> outside code, which Markdown would read as HTML.
var codeOrPlaceholder = regexp.MustCompile("(?s)```.*?```|`[^`]*`|<[a-zA-Z][^>\n]*>")

const introduction = "# Modules\n\nA module is a type of task. " +
	"`pxrun modules show NAME` prints its page, with every argument and limit in one place.\n\n" +
	"The arguments that every task has (`hosts`, `when`, `timeout` and others) are in [the language](../language.md). " +
	"Later tasks find the outputs in `task.<name>.results[<host>]`.\n\n" +
	"Unless its page says otherwise, a module runs once for all hosts of its task, and an omitted argument without a default changes nothing. " +
	"If a plan refuses a change, the message gives the reason and any override.\n"

// glossaryLinks replaces the explanations that a module's text needs in a terminal.
var glossaryLinks = strings.NewReplacer(
	"gate (safety check)", "[gate](../../glossary.md#checks)",
	"gates (safety checks)", "[gates](../../glossary.md#checks)",
	"token (a confirmation code)", "[token](../../glossary.md#checks)",
	"drift (a difference from your files)", "[drift](../../glossary.md#plans-and-runs)",
	"controller (the machine that runs pxrun)", "[controller](../../glossary.md#files-and-machines)",
)

// pages are all files of the reference, by name.
func pages(all []module.Module) map[string]string {
	var inOrder []*fieldList
	byModule := map[string][]*fieldList{}
	for _, m := range all {
		byModule[m.Spec().Name] = fieldLists(m)
	}
	for _, t := range topic.Group(all) {
		for _, name := range t.Modules {
			inOrder = append(inOrder, byModule[name]...)
		}
	}
	common := moveCommon(inOrder)
	moveShared(inOrder)

	files := map[string]string{"README.md": docwidth.Fit(index(all, common))}
	for _, m := range all {
		text := escapePlaceholders(glossaryLinks.Replace(page(m, byModule[m.Spec().Name])))
		files[m.Spec().Name+".md"] = docwidth.Fit(pageOfManual.ReplaceAllString(text, "[$0](../../$1)"))
	}
	return files
}

func escapePlaceholders(text string) string {
	return codeOrPlaceholder.ReplaceAllStringFunc(text, func(found string) string {
		if strings.HasPrefix(found, "<") {
			return `\` + found
		}
		return found
	})
}

func index(all []module.Module, common []*schema.Field) string {
	var b strings.Builder
	b.WriteString(header + introduction)
	registry := module.NewRegistry(all...)
	for _, t := range topic.Group(all) {
		fmt.Fprintf(&b, "\n## %s\n\n", t.Title)
		if t.Title == topic.Steps {
			b.WriteString("You need these only to read or change a built-in runbook. `pxrun modules -v` describes them.\n\n")
			b.WriteString(strings.Join(lists.Map(t.Modules, link), ", ") + "\n")
			continue
		}
		for _, name := range t.Modules {
			m, _ := registry.Get(name)
			fmt.Fprintf(&b, "- %s: %s.\n", link(name), m.Spec().Summary)
		}
	}
	b.WriteString((&fieldList{heading: "## Common arguments\n\nA module has these arguments if its page names them.", own: common}).markdown())
	return b.String()
}

func link(name string) string { return fmt.Sprintf("[`%s`](%[1]s.md)", name) }

func page(m module.Module, fields []*fieldList) string {
	spec := m.Spec()
	var b strings.Builder
	fmt.Fprintf(&b, "%s# %s\n\n%s.", header, spec.Name, spec.Summary)
	if spec.Scope != module.PerCluster {
		b.WriteString(" It runs on each host.")
	}
	if spec.Risk != module.RiskNone {
		fmt.Fprintf(&b, " It can be %s.", spec.Risk)
	}
	fmt.Fprintf(&b, "\n\n%s\n", topic.Page(spec.Doc))
	for _, l := range fields {
		b.WriteString(l.markdown())
	}
	return b.String()
}
