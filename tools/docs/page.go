package main

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/topic"
	"github.com/pxrun/pxrun/internal/base/docwidth"
	"github.com/pxrun/pxrun/internal/plan/checks"
)

const header = "<!-- Generated from the declarations of the modules; do not edit. Run: make docs -->\n"

// pageOfManual is how a module's text, which a terminal shows too, names another page.
var pageOfManual = regexp.MustCompile("`docs/([a-z/-]+\\.md)`")

// sharedOutputs is the size from which a table of outputs appears only on the page of the first module that has it.
const sharedOutputs = 5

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
	files := map[string]string{"README.md": docwidth.Fit(index(all))}
	firstWithOutputs := map[string]string{}
	for _, m := range all {
		text := page(m)
		outputs := m.Outputs().OutputsMarkdown()
		if first, repeated := firstWithOutputs[outputs]; repeated {
			text = strings.Replace(text, ":\n\n"+outputs, fmt.Sprintf(": the same outputs as [`%s`](%[1]s.md#outputs).\n", first), 1)
		} else if len(m.Outputs().Fields()) >= sharedOutputs {
			firstWithOutputs[outputs] = m.Spec().Name
		}
		text = glossaryLinks.Replace(text)
		files[m.Spec().Name+".md"] = docwidth.Fit(pageOfManual.ReplaceAllString(text, "[$0](../../$1)"))
	}
	return files
}

func index(all []module.Module) string {
	var b strings.Builder
	b.WriteString(header + "# Modules\n\nWhat a task can do. `pxrun modules show NAME` prints the same pages.\n")
	registry := module.NewRegistry(all...)
	for _, t := range topic.Group(all) {
		fmt.Fprintf(&b, "\n## %s\n\n", t.Title)
		if t.Title == topic.Steps {
			b.WriteString("You need these only to write or change a procedure such as `rolling_upgrade`.\n\n")
		}
		b.WriteString("| module | what it does | runs |\n|---|---|---|\n")
		for _, name := range t.Modules {
			m, _ := registry.Get(name)
			runs := strings.TrimSuffix(scope(m.Spec().Scope), " of the task")
			fmt.Fprintf(&b, "| [`%s`](%[1]s.md) | %s | %s |\n", name, m.Spec().Summary, runs)
		}
	}
	return b.String()
}

func scope(s module.Scope) string {
	if s == module.PerCluster {
		return "once for all hosts of the task"
	}
	return "on each host of the task"
}

func page(m module.Module) string {
	spec := m.Spec()
	var b strings.Builder
	fmt.Fprintf(&b, "%s# %s\n\n%s. It runs %s.", header, spec.Name, spec.Summary, scope(spec.Scope))
	if spec.Risk != module.RiskNone {
		fmt.Fprintf(&b, " Its changes can be %s.", spec.Risk)
	}
	fmt.Fprintf(&b, "\n\n%s\n\n## Arguments\n\n%s", topic.Page(spec.Doc), asLists(currentArguments(m)))
	b.WriteString("\nThe arguments that every task has (`hosts`, `when`, `timeout` and others) are in [the language](../language.md).\n")
	if outputs := m.Outputs(); len(outputs.Fields()) > 0 {
		fmt.Fprintf(&b, "\n## Outputs\n\nIn `task.<name>.results[<host>]` of later tasks:\n\n%s", outputs.OutputsMarkdown())
	}
	return b.String()
}

// currentArguments is the table of a module's arguments without the old overrides.
func currentArguments(m module.Module) string {
	table := m.Args().Markdown()
	hint := ""
	for _, f := range m.Args().Fields() {
		if checks.IsOldArgument(m.Spec().Name, f.Name) {
			before, row, _ := strings.Cut(table, "| `"+f.Name+"` |")
			_, after, _ := strings.Cut(row, "\n")
			table = before + after
			hint = "\n`pxrun modules show " + m.Spec().Name + " -v` also lists older arguments that `accept` blocks have replaced.\n"
		}
	}
	return table + hint
}

// asLists rewrites tables of arguments as lists: many descriptions are too long for a row, which cannot be wrapped.
func asLists(tables string) string {
	var b strings.Builder
	for line := range strings.Lines(tables) {
		cells := strings.Split(strings.TrimSuffix(line, " |\n"), " | ")
		switch name, isArgument := strings.CutPrefix(cells[0], "| `"); {
		case isArgument:
			kind := strings.TrimSuffix(cells[1]+", "+cells[2], ", ")
			b.WriteString(strings.ReplaceAll(fmt.Sprintf("- **`%s** (%s): %s\n", name, kind, cells[3]), `\|`, "|"))
		case !strings.HasPrefix(line, "|"):
			b.WriteString(line)
		}
	}
	return b.String()
}
