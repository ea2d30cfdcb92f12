package lua

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

//go:embed differences.txt
var differences string

// Markdown is the reference page of an API: docs/reference/lua.md.
func (a *API) Markdown() string {
	var b strings.Builder
	b.WriteString("<!-- Generated from the declarations of package lua; do not edit. Run: make generate -->\n\n")
	b.WriteString(strings.NewReplacer("%LIMITS%", limitRows(), "%DIFFERENCES%", differences).Replace(introduction))
	b.WriteString(a.Reference())
	return b.String()
}

// Reference are the functions and classes of an API for a page about them.
func (a *API) Reference() string {
	page := referencePage{describedIn: map[string]string{}}
	page.WriteString("\n## Functions\n\nParameters in brackets are optional, and so are the fields of `options` and `filter`. " +
		"The items \"errors\" say when a function raises an error.\n")
	for i := range a.Funcs {
		page.function(&a.Funcs[i], a.Funcs[i].Name)
	}
	for i := range a.Classes {
		c := &a.Classes[i]
		fmt.Fprintf(&page, "\n## %s\n\n%s\n", c.Name, c.Doc)
		if len(c.Fields) > 0 {
			page.WriteString("\n")
		}
		for _, f := range c.Fields {
			page.WriteString(f.fieldItem(c.Name + "." + f.Name))
		}
		for j := range c.Methods {
			page.function(&c.Methods[j], c.Name+":"+c.Methods[j].Name)
		}
	}
	return page.String()
}

const introduction = `# Lua

Scripts are Lua 5.1. Each script runs inside pxrun, in a new interpreter. You can use scripts

- as gates, which decide whether the run may continue: tasks of the module [` + "`gate`" + `](modules/gate.md), and ` + "`check`" + ` and ` + "`gate`" + ` blocks. A gate is read-only. [Some gates are built in](scripts.md);
- as hooks, ` + "`before` and `after`" + ` the changes of a task, and as tasks of the module [` + "`lua`" + `](modules/lua.md). These scripts may change hosts;
- as [modules](../guides/lua-runbooks.md#write-a-module), which tasks use like the built-in modules;
- as [runbooks](../guides/lua-runbooks.md) that perform tasks themselves, started with ` + "`pxrun run`" + `.

[The language](language.md#scripts-around-tasks-and-nodes) describes when each kind of script runs. A script gets its host as ` + "`self`" + ` and its arguments as ` + "`args`" + `. A gate that selects guests also gets the guests as ` + "`guests`" + `.
` + "`pxrun lua types > pxrun.d.lua`" + ` writes these descriptions for editors, with an example for each function.

## What a script has

A script can use the whole language, the functions ` + "`assert error getmetatable ipairs next pairs pcall print rawequal rawget rawset require select setmetatable tonumber tostring type unpack xpcall`" + `,
the libraries ` + "`math`, `table` and `string`" + ` (with ` + "`find`, `match`, `gmatch`, `gsub`, `format`, `rep`" + ` …), and the functions below.

` + "`require(\"checks.disks\")`" + ` reads ` + "`lua/checks/disks.lua`" + `, and cannot read files outside the folder ` + "`lua`" + `, even through a link. pxrun looks for that folder first one level above the script, then next to the script. Names that begin with ` + "`pxrun.`" + ` are [built-in modules](scripts.md#modules-for-your-own-scripts). ` + "`print`" + ` writes to the run's log, which ` + "`-v`" + ` shows. A runbook's output is always shown. ` + "`math.random`" + ` gives the same numbers in the same run.

%DIFFERENCES%
## Undefined globals

An undefined global is nil, so a misspelt name makes a condition false. pxrun warns about undefined globals before the script runs: in ` + "`run`, `test`, `validate`" + `,
every command that reads a site, and the editor. The script still runs. A global is defined if the script or a required file assigns it
anywhere, even through ` + "`_G`" + `. If a script computes global names, pxrun reports only likely misspellings of known names.
For a global that may be missing, write ` + "`_G.name`" + `. A script that only a built-in runbook uses is checked in that runbook's plan.

## Limits

| | |
|---|---|
%LIMITS%
A limit stops the script, even inside ` + "`pcall`" + `. The memory limit also counts memory that was freed.
The exception is a string of 1 KiB or more from ` + "`..` or `table.concat`" + `, which counts only while the script still references the string.
The real memory use is about half of the counted amount.

Durations are written ` + "`\"90s\"`, `\"5m\"`" + ` or as a number of seconds.
`

// limitRows are the limits that DefaultLimits gives.
func limitRows() string {
	l := DefaultLimits()
	return fmt.Sprintf("| time | set by the task, otherwise %s |\n| steps | %d million instructions; operations on long strings and tables count too |\n| memory | %s |\n| output | %s |\n| nested calls | %d |\n",
		humanize.Span(l.Time), l.Steps/1_000_000, size(l.Memory), size(l.Output), l.Depth)
}

// referencePage prints a description once. Later functions refer to the function that has it.
type referencePage struct {
	strings.Builder

	describedIn map[string]string // function names, by description
}

// shortestShared is the number of words from which a reference is shorter than the description itself.
const shortestShared = 9

// earlier returns the function that already has a description. If none has it, the function name gets it.
func (r *referencePage) earlier(description, name string) string {
	first := r.describedIn[description]
	if first == "" && len(strings.Fields(description)) >= shortestShared {
		r.describedIn[description] = name
	}
	return first
}

func (r *referencePage) function(f *Func, name string) {
	fmt.Fprintf(r, "\n### %s\n\n`%s`\n\n%s\n", name, f.typedSignature(name), f.Doc)
	items := r.list(name, f.Params, Param.parameterItem) + r.list(name, f.Returns, Param.resultItem)
	if first := r.earlier(f.Errors, name); first != "" {
		items += "- errors: as in `" + first + "`\n"
	} else if f.Errors != "" {
		items += "- errors: " + f.Errors + "\n"
	}
	if items != "" {
		r.WriteString("\n" + items)
	}
	if f.Example != "" && slices.ContainsFunc(f.Params, Param.needsExample) {
		fmt.Fprintf(r, "\n```lua\n%s\n```\n", f.Example)
	}
}

// list describes the parameters, results or fields of the function name. Neighbours that an earlier function describes share an item.
func (r *referencePage) list(name string, params []Param, item func(Param) string) (text string) {
	var shared []string
	var source string
	flush := func() {
		if len(shared) > 0 {
			text += "- " + strings.Join(shared, ", ") + ": as in `" + source + "`\n"
		}
		shared = nil
	}
	for _, p := range params {
		head := item(p)
		if head == "" {
			continue
		}
		first := r.earlier(head+p.fieldItems(), name)
		if first != source {
			flush()
		}
		if source = first; first != "" {
			shared = append(shared, strings.TrimSuffix(strings.Fields(head)[1], ":"))
			continue
		}
		text += head + r.fields(name, p)
	}
	flush()
	return text
}

// fields is the indented list of a table's fields.
func (r *referencePage) fields(name string, table Param) (text string) {
	var list string
	if first := r.earlier(table.fieldItems(), name); first != "" && len(table.Fields) > 1 {
		list = "- the same fields as in `" + first + "`\n"
	} else {
		list = r.list(name, table.Fields, func(p Param) string { return p.fieldItem(p.Name) })
	}
	for line := range strings.Lines(list) {
		text += "  " + line
	}
	return text
}

// fieldItems identifies the fields of a table by their descriptions.
func (p Param) fieldItems() (text string) {
	for _, f := range p.Fields {
		text += "\t" + f.fieldItem(f.Name) + f.fieldItems()
	}
	return text
}

// needsExample reports whether the type says too little about how to write the argument. Editors show every example.
func (p Param) needsExample() bool {
	return strings.Contains(p.Type, typeTable) || strings.Contains(p.Type, typeFunction) || p.Name == "pattern"
}

var bareNoun = lazy.Compile(`^(options|(the|a) \S+( \S+)?)$`)

// beyondSignature is the text after a parameter or result. It is empty if Doc only names the value, as "the request body" does.
func (p Param) beyondSignature() string {
	switch {
	case !bareNoun.MatchString(p.Doc):
		return ": " + p.Doc + "\n"
	case len(p.Fields) > 0:
		return ":\n"
	}
	return ""
}

func (p Param) parameterItem() string {
	if shown := shownDefault(p.Default); shown != "" {
		return fmt.Sprintf("- `%s` (default %s): %s\n", p.Name, shown, p.Doc)
	}
	return itemOf("`"+p.Name+"`", p.beyondSignature())
}

func (p Param) resultItem() string { return itemOf("returns", p.beyondSignature()) }

func itemOf(label, text string) string {
	if text == "" {
		return ""
	}
	return "- " + label + text
}

var ownNoun = lazy.Compile(`^the \w+'s (\w+)$`)

// fieldItem leaves out a Doc that only repeats the name, as "the host's name" does.
func (p Param) fieldItem(label string) string {
	kind := cell(p.Type)
	if shown := shownDefault(p.Default); shown != "" {
		kind += ", default " + shown
	}
	if noun := ownNoun.FindStringSubmatch(p.Doc); noun != nil && strings.EqualFold(noun[1], p.Name) {
		return fmt.Sprintf("- `%s` (%s)\n", label, kind)
	}
	return fmt.Sprintf("- `%s` (%s): %s\n", label, kind, p.Doc)
}

func (f *Func) typedSignature(name string) string {
	typed := Func{Params: slices.Clone(f.Params), Returns: slices.Clone(f.Returns)}
	for i, p := range f.Params {
		if len(p.Fields) == 0 { // the list of its fields shows that a parameter is a table
			typed.Params[i].Name += ": " + p.Type
		}
	}
	for i, p := range f.Returns {
		typed.Returns[i].Name = p.Type
	}
	return typed.signature(name)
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
