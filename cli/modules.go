package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/topic"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/pxrun/pxrun/runbooks/stock"
	"github.com/spf13/cobra"
)

func newModulesCommand(a *app) *cobra.Command {
	var o siteOptions
	cmd := &cobra.Command{
		Use: "modules", Short: "List the modules (task types), or show one module",
		Long: long(`Lists the modules by topic. A module is a type of task, such as vm or storage. The site's own modules are listed first.
The inner steps of built-in runbooks are listed only with -v or --json.

  pxrun modules show vm`, exitOK),
		Args: checked(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return runModulesList(cmd.Context(), a, o) },
	}
	list := &cobra.Command{
		Use: "list", Short: "List the modules",
		Long: long("Lists the site's own modules and the built-in modules by topic.", exitOK),
		Args: checked(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return runModulesList(cmd.Context(), a, o) },
	}
	show := &cobra.Command{
		Use: "show NAME", Short: "Show a module's arguments, outputs and an example",
		Long: long(`Shows a module's documentation, or with --json the JSON schema of its arguments.`, exitOK),
		Args: checked(cobra.ExactArgs(1)),
		ValidArgsFunction: func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
			return complete{a}.modules(cmd), cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, args []string) error { return runModulesShow(cmd.Context(), a, o, args[0]) },
	}
	for _, c := range []*cobra.Command{cmd, list, show} {
		o.flags(c.Flags())
	}
	cmd.AddCommand(list, show)
	return cmd
}

// modules are the built-in ones and those that the site declares, whose paths are in sources by their names. Files that
// merely lie in the current folder may be wrong or lack variables.
func (a *app) modules(ctx context.Context, o siteOptions) (all module.Registry, sources map[string]string, err error) {
	var doc *runbooks.Document
	if len(a.global.inventory) > 0 {
		doc, err = a.load(ctx, o, false)
	} else if doc, _, err = a.read(ctx, o, false); doc != nil && len(doc.ModuleDecls) == 0 {
		doc = nil
	}
	if err != nil || doc == nil {
		return a.Modules, nil, err
	}
	sources = map[string]string{}
	for _, m := range doc.ModuleDecls {
		sources[m.Name] = m.Source
	}
	return doc.Modules, sources, nil
}

// moduleObject is a module in the JSON form of the list.
type moduleObject struct {
	Type    string `json:"type"`
	Name    string `json:"name"`
	Summary string `json:"summary"`
	Scope   string `json:"scope"`
	Risk    string `json:"risk,omitempty"`
	// Source is the file of a module that a site declares.
	Source string `json:"source,omitempty"`
}

func describeModule(m module.Module, source string) moduleObject {
	spec := m.Spec()
	return moduleObject{"module", spec.Name, spec.Summary, scopeWord(spec.Scope), string(spec.Risk), source}
}

func scopeWord(s module.Scope) string {
	if s == module.PerCluster {
		return "cluster"
	}
	return "host"
}

func runModulesList(ctx context.Context, a *app, o siteOptions) error {
	all, sources, err := a.modules(ctx, o)
	if err != nil {
		return err
	}
	own := topic.Topic{Title: "Modules of this site"}
	var builtIn []module.Module
	for _, name := range all.Names() {
		m, _ := all.Get(name)
		if a.global.json {
			err = cmp.Or(err, report.WriteObject(a.Out, describeModule(m, sources[name])))
		} else if sources[name] != "" {
			own.Modules = append(own.Modules, name)
		} else {
			builtIn = append(builtIn, m)
		}
	}
	if a.global.json {
		return err
	}
	var sections []section
	hints := "\nShow a module with: pxrun modules show NAME"
	for _, t := range append([]topic.Topic{own}, topic.Group(builtIn)...) {
		if t.Title == topic.Steps && a.global.verbose == 0 {
			hints += "\nAlso list the inner steps of built-in runbooks with: pxrun modules -v"
			continue
		}
		s := section{title: t.Title}
		for _, name := range t.Modules {
			m, _ := all.Get(name)
			s.rows = append(s.rows, row{name, m.Spec().Summary + declaredIn(sources[name])})
		}
		sections = append(sections, s)
	}
	text := listing(sections)
	if !a.OutTerminal { // scripts expect a module's name at the start of its line
		text = strings.ReplaceAll(text, "\n  ", "\n")
	}
	_, err = fmt.Fprintln(a.Out, a.look().Hang(text+hints))
	return err
}

// declaredIn says where a module is from that is not built in.
func declaredIn(source string) string {
	if source == "" {
		return ""
	}
	return " (" + source + ")"
}

func runModulesShow(ctx context.Context, a *app, o siteOptions, name string) error {
	all, sources, err := a.modules(ctx, o)
	if err != nil {
		return err
	}
	m, ok := all.Get(name)
	if !ok && len(a.global.inventory) == 0 {
		m, ok = a.Modules.Get(name)
	}
	if _, builtIn := a.Modules.Get(name); builtIn && !ok {
		return invalid("In this site, %q is a runbook. To see the built-in module, omit -i: pxrun modules show %s", name, name)
	}
	if _, isRunbook := stock.Source(name); isRunbook && !ok {
		return invalid("%q is a runbook, not a module.\nSee: pxrun runbooks args %[1]s", name)
	}
	if !ok {
		return invalid("%q is not a module.%s\nSee: pxrun modules", name, diag.DidYouMean(name, all.Names()))
	}
	if a.global.json {
		return writeModuleSchema(a, m, sources[name])
	}
	spec := m.Spec()
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s%s\n\n", spec.Name, spec.Summary, declaredIn(sources[name]))
	scope := "Runs on each of the task's hosts."
	if spec.Scope == module.PerCluster {
		scope = "Runs once for all of the task's hosts."
	}
	b.WriteString(scope)
	if spec.Risk != module.RiskNone {
		fmt.Fprintf(&b, " Its changes are %s.", spec.Risk)
	}
	if text := topic.Page(spec.Doc); text != "" {
		b.WriteString("\n\n" + text)
	}
	b.WriteString("\n")
	describe(&b, "Arguments", allFields(m.Args()))
	describe(&b, "Outputs", allFields(m.Outputs()))
	_, err = fmt.Fprint(a.Out, a.look().Reflow(b.String()))
	return err
}

func writeModuleSchema(a *app, m module.Module, source string) error {
	text, err := m.Args().JSON()
	if err != nil {
		return err
	}
	return report.WriteObject(a.Out, struct {
		moduleObject
		Arguments json.RawMessage `json:"arguments"`
	}{describeModule(m, source), text})
}

func allFields(body *schema.Body) []*schema.Field { return slices.Concat(body.Fields(), body.Blocks()) }

// describe lists the attributes and blocks of a schema.
func describe(b *strings.Builder, title string, fields []*schema.Field) {
	if len(fields) == 0 {
		return
	}
	fmt.Fprintf(b, "\n%s:\n", title)
	describeFields(b, "  ", fields)
}

// describeFields writes one entry for each field, those of nested blocks and objects indented below theirs.
func describeFields(b *strings.Builder, indent string, fields []*schema.Field) {
	for _, f := range fields {
		fmt.Fprintf(b, "%s%s  (%s)\n%s    %s\n", indent, f.Written(), strings.Join(notes(f), ", "), indent, f.Doc)
		if f.Body != nil {
			describeFields(b, indent+"    ", allFields(f.Body))
		}
	}
}

// notes are what there is to know about a field besides what it is for.
func notes(f *schema.Field) []string {
	all := []string{f.Type}
	switch {
	case f.Label:
		all = append(all, "label")
	case f.Repeated:
		all = append(all, "any number")
	case f.Required:
		all = append(all, "required")
	case f.Default != "":
		all = append(all, "default "+f.Default)
	}
	if len(f.OneOf) > 0 {
		all = append(all, "one of "+strings.Join(f.OneOf, ", "))
	}
	if limits := f.Limits(); limits != "" {
		all = append(all, limits)
	}
	if f.Example != "" {
		all = append(all, "such as "+f.Example)
	}
	return all
}
