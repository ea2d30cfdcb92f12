package runbooks

import (
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// The runbooks of a library, a folder that several sites share, are named LIBRARY.NAME, and are built only when they
// are used. This file lists them without building them, and validates the ones that schedules run.

// describeLibraryRunbooks reads the description, arguments and script of each library runbook, without building it.
func (l *loader) describeLibraryRunbooks() {
	for _, name := range l.libraries.runbooks {
		b := l.decls.runbooks.byName[name]
		content, diags := contentOf(b, runbookSchema)
		l.report(diags)
		info := RunbookInfo{Name: name, Range: b.DefRange, Arguments: argumentsOf(l.declareArguments(content))}
		l.attributes(content, constantScope).text("description", &info.Description)
		l.cachedScriptFile(b) // compiles the script, if there is one, and reports its errors
		l.libraryInfos = append(l.libraryInfos, info)
	}
}

// checkScheduledLibraries validates the library runbooks that schedules name, by building and discarding them.
func (l *loader) checkScheduledLibraries() {
	runbooks, infos := l.runbooks, l.infos
	defer func() { l.runbooks, l.infos = runbooks, infos }()
	checked := map[string]bool{l.opts.Runbook: true}
	for _, s := range l.schedules {
		if !checked[s.Runbook] && slices.Contains(l.libraries.runbooks, s.Runbook) {
			checked[s.Runbook] = true
			l.loadRunbook(l.decls.runbooks.byName[s.Runbook], l.skeleton.clusterBy[s.Cluster])
		}
	}
}

// scheduledRunbook returns the runbook that a schedule names with runbook.NAME or runbook.LIBRARY.NAME, or "" after an
// error. It joins the last two steps of the second form, so that both forms can be looked up alike.
func (l *loader) scheduledRunbook(expr hcl.Expression) string {
	known := slices.Concat(l.decls.runbooks.order, l.libraries.runbooks, stockNames())
	t, _ := hcl.AbsTraversalForExpr(expr) // nameReference reports it
	prefix, _ := step(t, 1)               // the name after "runbook."
	namesLibrary := len(t) == 3 && l.decls.libraries.byName[prefix] != nil
	if namesLibrary {
		short, _ := step(t, 2)
		name := hcl.TraverseAttr{Name: prefix + "." + short, SrcRange: t[1:].SourceRange()}
		if l.inUnusableLibrary(name.Name) {
			return ""
		}
		expr = &hclsyntax.ScopeTraversalExpr{Traversal: hcl.Traversal{t[0], name}, SrcRange: expr.Range()}
	}
	usage := "Specify the schedule's runbook as runbook = runbook.<name>."
	if len(l.decls.libraries.order) > 0 {
		usage += " For a library's runbook, use runbook.<library>.<name>."
	}
	return l.nameReference(expr, "runbook", known, usage)
}

func (l *loader) libraryRunbookWithoutHosts(name string) diag.List {
	detail := fmt.Sprintf("The runbook %q specifies no hosts. Use it as a task in a runbook of the site, "+
		"and set \"hosts\" or \"cluster\" in that calling runbook.", name)
	if len(l.skeleton.clusters) > 1 {
		detail += " Or choose a cluster: pass --cluster, or set \"cluster\" in the schedule block."
	}
	return diag.Error("Runbook without hosts", detail, l.decls.runbooks.byName[name].DefRange)
}
