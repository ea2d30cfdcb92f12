package lua

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
)

//go:embed differences.txt
var differences string

// Markdown is the reference page of an API: docs/reference/lua.md.
func (a *API) Markdown() string {
	var b strings.Builder
	b.WriteString("<!-- Generated from the declarations of package lua; do not edit. Run: make docs -->\n\n")
	b.WriteString(strings.NewReplacer("%LIMITS%", limitRows(), "%DIFFERENCES%", differences).Replace(introduction))
	b.WriteString(a.Reference())
	return b.String()
}

// Reference are the functions and classes of an API for a page about them.
func (a *API) Reference() string {
	var b strings.Builder
	described := map[string]string{}
	b.WriteString("\n## Functions\n")
	for i := range a.Funcs {
		a.Funcs[i].markdown(&b, a.Funcs[i].Name, described)
	}
	for i := range a.Classes {
		c := &a.Classes[i]
		fmt.Fprintf(&b, "\n## %s\n\n%s\n", c.Name, c.Doc)
		if len(c.Fields) > 0 {
			b.WriteString("\n")
			for _, f := range c.Fields {
				fmt.Fprintf(&b, "- `%s.%s` (%s): %s\n", c.Name, f.Name, cell(f.Type), f.Doc)
			}
		}
		for j := range c.Methods {
			c.Methods[j].markdown(&b, c.Name+":"+c.Methods[j].Name, described)
		}
	}
	return b.String()
}

const introduction = `# Lua

Scripts are Lua 5.1. Each script runs inside pxrun, in a new interpreter. You can use scripts

- as gates, which decide whether the run may continue: tasks of the module [` + "`gate`" + `](modules/gate.md), and ` + "`check`" + ` and ` + "`gate`" + ` blocks. A gate is read-only. [Some gates are built in](scripts.md);
- as hooks, ` + "`before` and `after`" + ` the changes of a task, and as tasks of the module [` + "`lua`" + `](modules/lua.md). These scripts may change hosts;
- as [modules](../guides/lua-runbooks.md#write-a-module), which tasks use like the built-in modules;
- as [runbooks](../guides/lua-runbooks.md) that perform tasks themselves, started with ` + "`pxrun run`" + `.

[The language](language.md#scripts-around-tasks-and-nodes) describes when each kind of script runs. A script gets its host as ` + "`self`" + ` and its arguments as ` + "`args`" + `. A gate that selects guests also gets the guests as ` + "`guests`" + `.
` + "`pxrun lua types > pxrun.d.lua`" + ` writes type definitions for editors.

## What a script has

A script can use the whole language, the functions ` + "`assert error getmetatable ipairs next pairs pcall print rawequal rawget rawset require select setmetatable tonumber tostring type unpack xpcall`" + `,
the libraries ` + "`math`, `table` and `string`" + ` (with ` + "`find`, `match`, `gmatch`, `gsub`, `format`, `rep`" + ` …), and the functions below.

` + "`require(\"checks.disks\")`" + ` reads ` + "`lua/checks/disks.lua`" + `, and cannot read files outside the folder ` + "`lua`" + `, even through a link. pxrun looks for that folder first one level above the script, then next to the script. Names that begin with ` + "`pxrun.`" + ` are [built-in modules](scripts.md#modules-for-your-own-scripts). ` + "`print`" + ` writes to the run's log, which ` + "`-v`" + ` shows. A runbook's output is always shown. ` + "`math.random`" + ` gives the same numbers in the same run.

%DIFFERENCES%
## Undefined globals

An undefined global is nil, so a misspelt name makes a condition false. pxrun warns about undefined globals before the script runs: in ` + "`run`, `test`, `validate`" + `,
every command that reads a site, and the editor. The script still runs. A global counts as defined if the script or a required file assigns the global
anywhere, even through ` + "`_G`" + `. If a script computes global names, pxrun reports only likely misspellings of known names. If a global may be
missing and you do not want a warning, write ` + "`_G.name`" + `. If a gate or hook script is used only by a built-in runbook,
pxrun checks the script while planning that runbook.

## Limits

| | |
|---|---|
%LIMITS%
A script that reaches a limit is stopped, even inside ` + "`pcall`" + `. The memory limit counts all memory that the script allocates, including memory that is freed later.
The exception is a string of 1 KiB or more from ` + "`..` or `table.concat`" + `, which counts only while the script still references the string.
pxrun counts each value at its largest possible size. The real memory use is about half of the counted amount.

Errors name the file and the line; an error in a required file also names the calling line. Durations are written ` + "`\"90s\"`, `\"5m\"`" + ` or as a number of seconds.
`

// limitRows are the limits that DefaultLimits gives.
func limitRows() string {
	l := DefaultLimits()
	return fmt.Sprintf("| time | set by the task, otherwise %s |\n| steps | %d million instructions; operations on long strings and tables count too |\n| memory | %s |\n| output | %s |\n| nested calls | %d |\n",
		humanize.Span(l.Time), l.Steps/1_000_000, size(l.Memory), size(l.Output), l.Depth)
}

// markdown describes a function. described has the function that first listed a table's fields, by the text of that list.
func (f *Func) markdown(b *strings.Builder, name string, described map[string]string) {
	fmt.Fprintf(b, "\n### %s\n\n```lua\n%s\n```\n\n%s\n", name, f.signature(name), f.Doc)
	if len(f.Params)+len(f.Returns) > 0 {
		b.WriteString("\n")
	}
	for i, p := range slices.Concat(f.Params, f.Returns) {
		head, fields, _ := strings.Cut(p.listItem("", i >= len(f.Params)), "\n")
		if first := described[fields]; first != "" && len(p.Fields) > 1 {
			fmt.Fprintf(b, "%s, with the same fields as in `%s`\n", head, first)
			continue
		}
		described[fields] = name
		b.WriteString(head + "\n" + fields)
	}
	if f.Errors != "" {
		fmt.Fprintf(b, "\nRaises an error when: %s.\n", f.Errors)
	}
	if f.Example != "" {
		fmt.Fprintf(b, "\n```lua\n%s\n```\n", f.Example)
	}
}

func (f *Func) signature(name string) string {
	params := make([]string, len(f.Params))
	for i, p := range f.Params {
		if params[i] = p.Name; p.Optional {
			params[i] = "[" + p.Name + "]"
		}
	}
	text := name + "(" + strings.Join(params, ", ") + ")"
	for i, p := range f.Returns {
		if i == 0 {
			text += " -> "
		} else {
			text += ", "
		}
		text += p.Name
	}
	return text
}

// listItem describes a parameter or result, with its fields below it.
func (p Param) listItem(indent string, isResult bool) string {
	kind, label := cell(p.Type), ""
	switch {
	case isResult && indent == "":
		label = "returns "
	case shownDefault(p.Default) != "":
		kind += ", default " + shownDefault(p.Default)
	case p.Optional && !isResult:
		kind += ", optional"
	}
	text := fmt.Sprintf("%s- %s`%s` (%s): %s\n", indent, label, p.Name, kind, p.Doc)
	for _, f := range p.Fields {
		text += f.listItem(indent+"  ", isResult)
	}
	return text
}

func cell(t string) string { return strings.ReplaceAll(t, "|", " or ") }

func shownDefault(v Value) string {
	switch v := v.(type) {
	case string:
		if v == "" {
			return ""
		}
		return fmt.Sprintf("%q", v)
	case float64:
		return formatNumber(v)
	case bool:
		return fmt.Sprint(v)
	case time.Duration:
		return humanize.Span(v)
	}
	return ""
}
