package lua

import (
	_ "embed"
	"fmt"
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
	b.WriteString("\n## Functions\n")
	for i := range a.Funcs {
		a.Funcs[i].markdown(&b, a.Funcs[i].Name)
	}
	for i := range a.Classes {
		c := &a.Classes[i]
		fmt.Fprintf(&b, "\n## %s\n\n%s\n", c.Name, c.Doc)
		if len(c.Fields) > 0 {
			b.WriteString("\n| field | type | |\n|---|---|---|\n")
			for _, f := range c.Fields {
				fmt.Fprintf(&b, "| `%s.%s` | %s | %s |\n", c.Name, f.Name, cell(f.Type), f.Doc)
			}
		}
		for j := range c.Methods {
			c.Methods[j].markdown(&b, c.Name+":"+c.Methods[j].Name)
		}
	}
	return b.String()
}

const introduction = `# Lua

Scripts are Lua 5.1. Each script runs inside pxrun, in a new interpreter. You can use scripts

- as gates, which decide whether the run may continue: tasks of the module [` + "`gate`" + `](modules/gate.md), and ` + "`check`" + ` and ` + "`gate`" + ` blocks. A gate is read-only. [Some gates are built in](scripts.md);
- as hooks, ` + "`before` and `after`" + ` the changes of a task, and as tasks of the module [` + "`lua`" + `](modules/lua.md). These scripts may change hosts;
- as [modules](../guides/lua-modules.md), which tasks use like the built-in modules;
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

func (f *Func) markdown(b *strings.Builder, name string) {
	fmt.Fprintf(b, "\n### %s\n\n```lua\n%s\n```\n\n%s\n", name, f.signature(name), f.Doc)
	if len(f.Params)+len(f.Returns) > 0 {
		b.WriteString("\n| | type | |\n|---|---|---|\n")
	}
	for _, p := range f.Params {
		p.rows(b, "`"+p.Name+"`")
	}
	for _, p := range f.Returns {
		p.rows(b, "returns `"+p.Name+"`")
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

// rows tells a parameter and its fields, as lines of a table.
func (p Param) rows(b *strings.Builder, name string) {
	doc := p.Doc
	switch {
	case p.Default != nil && shownDefault(p.Default) != "":
		doc += "; otherwise " + shownDefault(p.Default)
	case p.Optional && !strings.HasPrefix(name, "returns"):
		doc += " (optional)"
	}
	fmt.Fprintf(b, "| %s | %s | %s |\n", name, cell(p.Type), doc)
	base := strings.TrimSuffix(name, "`")
	for _, f := range p.Fields {
		f.rows(b, base+"."+f.Name+"`")
	}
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
