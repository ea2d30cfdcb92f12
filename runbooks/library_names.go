package runbooks

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/calls"
	"github.com/pxrun/pxrun/internal/plan/library"
)

// adoptDeclarations adds a library's blocks to the site as LIBRARY.NAME, which cannot collide with the site's names.
// The runbooks are omitted from decls.runbooks.order, so they are built only when used, like built-in runbooks.
func (l *loader) adoptDeclarations(lib *library.Library, own *declarations) {
	lib.Tasks = map[string]bool{}
	for _, name := range slices.Concat(own.runbooks.order, own.modules.order) {
		_, isModule := l.opts.Modules.Get(name)
		lib.Tasks[name] = !isModule || !isReserved(name)
	}
	adopt := func(into *named, b *hcl.Block) {
		b.Labels[0] = lib.Name + "." + b.Labels[0] // the syntax tree has the same labels, for fingerprints and editors
		l.src.add(into.add(b))
	}
	ofSite := len(l.decls.runbooks.order)
	for _, name := range own.runbooks.order {
		l.qualifyTasks(lib, name, own.runbooks.byName[name].Body)
		adopt(&l.decls.runbooks, own.runbooks.byName[name])
	}
	l.libraries.runbooks = append(l.libraries.runbooks, l.decls.runbooks.order[ofSite:]...)
	l.decls.runbooks.order = l.decls.runbooks.order[:ofSite]
	for _, name := range own.modules.order {
		adopt(&l.decls.modules, own.modules.byName[name])
	}
	for _, name := range own.gates.order {
		if len(l.decls.clusters.order) > 0 { // a site of plain hosts has no guests to protect
			adopt(&l.decls.gates, own.gates.byName[name])
		}
	}
	l.decls.settings = append(l.decls.settings, own.settings...)
}

// qualifyTasks gives the library's prefix to the tasks that use its runbooks and modules.
func (l *loader) qualifyTasks(lib *library.Library, runbook string, body hcl.Body) {
	syntax, ok := body.(*hclsyntax.Body)
	if !ok {
		return
	}
	for _, b := range syntax.Blocks {
		if b.Type != "task" || len(b.Labels) == 0 {
			l.qualifyTasks(lib, runbook, b.Body)
			continue
		}
		name := b.Labels[0]
		_, isModule := l.opts.Modules.Get(name)
		_, isOwnModule := l.libraries.decls[lib].modules.get(name)
		wrapsBuiltIn := name == runbook && !isOwnModule && (isModule || IsBuiltIn(name))
		if !wrapsBuiltIn {
			b.Labels[0] = lib.Qualify(name)
		}
	}
}

// withoutLibrary strips the prefix from LIBRARY.NAME.
func withoutLibrary(name string) string { return name[strings.LastIndexByte(name, '.')+1:] }

// refersOutsideLibrary reports whether a task of a library names something else than the library's own runbooks and modules.
func (l *loader) refersOutsideLibrary(task *hcl.Block) bool {
	lib := l.libraries.byFile[task.DefRange.Filename]
	return lib != nil && !strings.HasPrefix(task.Labels[0], lib.Name+".")
}

// resolveBuiltIn finds a built-in module or runbook, ignoring the site's own.
func (l *loader) resolveBuiltIn(name string) (module.Module, *hcl.Block) {
	if m, ok := l.opts.Modules.Get(name); ok {
		return m, nil
	}
	b, _ := l.stockRunbook(name)
	return nil, b
}

// inUnusableLibrary reports whether a name belongs to a library whose block has an error.
func (l *loader) inUnusableLibrary(name string) bool {
	prefix, _, qualified := strings.Cut(name, ".")
	return qualified && l.decls.libraries.byName[prefix] != nil && l.libraries.byName[prefix] == nil
}

// explainLibraryTask reports a task that was not resolved, and returns false if that has nothing to do with libraries.
func (l *loader) explainLibraryTask(task *hcl.Block) bool {
	name := task.Labels[0]
	prefix, short, _ := strings.Cut(name, ".")
	declared := l.decls.modules.byName[name] != nil || l.decls.runbooks.byName[name] != nil
	qualified := l.qualifiedName(name)
	var detail string
	switch lib := l.libraries.byName[prefix]; {
	case l.inUnusableLibrary(name):
		return true
	case declared && l.refersOutsideLibrary(task):
		detail = fmt.Sprintf("%q is not part of this library. A library can use only built-in runbooks and modules, and the ones that it defines.", name)
	case !declared && lib != nil && short != "":
		detail = fmt.Sprintf("The library %q has no runbook or module %q.%s", prefix, short, suggestion(short, slices.Sorted(maps.Keys(lib.Tasks))))
	case !declared && short != "" && !strings.Contains(short, "."):
		detail = fmt.Sprintf("%q is not a module, and there is no library %q.%s", name, prefix, diag.DidYouMean(prefix, l.decls.libraries.order))
	case !declared && qualified != "" && !l.refersOutsideLibrary(task):
		detail = fmt.Sprintf("%q is not a module. Did you mean %q?", name, qualified)
	default:
		return false
	}
	l.report(diag.Error(diag.Unknown("module"), detail, task.LabelRanges[0]))
	return true
}

// qualifiedName is LIBRARY.NAME for the first library that has such a runbook or module; "" if none has.
func (l *loader) qualifiedName(name string) string {
	for _, lib := range l.libraries.all {
		if _, found := lib.Tasks[name]; found {
			return lib.Qualify(name)
		}
	}
	return ""
}

// scheduledRunbook reads runbook.NAME or runbook.LIBRARY.NAME; "" if it is wrong.
func (l *loader) scheduledRunbook(expr hcl.Expression) string {
	known := slices.Concat(l.decls.runbooks.order, l.libraries.runbooks, stockNames())
	t, _ := hcl.AbsTraversalForExpr(expr) // nameReference reports it
	if prefix, _ := step(t, 1); len(t) == 3 && l.decls.libraries.byName[prefix] != nil {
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

// describeLibraryRunbooks reads the description, arguments and script of each library runbook, without building it.
func (l *loader) describeLibraryRunbooks() {
	for _, name := range l.libraries.runbooks {
		b := l.decls.runbooks.byName[name]
		content, diags := contentOf(b, runbookSchema)
		l.report(diags)
		info := RunbookInfo{Name: name, Range: b.DefRange, Arguments: argumentsOf(l.declareArguments(content))}
		l.attributes(content, constantScope).text("description", &info.Description)
		l.scriptOf(b)
		l.libraryInfos = append(l.libraryInfos, info)
	}
}

// calledTasks are the modules and runbooks that a script names, by the site's names for them.
func (l *loader) calledTasks(script scriptFile) []string {
	if script.code == nil {
		return nil
	}
	return valuesOf(calls.Tasks(script.uses), l.libraries.all.Holding(script.code.Name).Qualify)
}

// placeInLibrary adjusts the names against which a script is validated: a library's script cannot use the site's
// secrets, variables, modules or runbooks.
func (l *loader) placeInLibrary(place calls.Place, s *Script) calls.Place {
	if s.Code == nil {
		return place
	}
	if lib := l.libraries.all.Holding(s.Code.Name); lib != nil {
		place.Secrets, place.Variables = calls.Names{}, calls.Names{}
		place.Tasks = slices.Concat(l.opts.Modules.Names(), slices.Sorted(maps.Keys(lib.Tasks)), stockNames())
		place.ArgumentsOf = func(task string) calls.Names { return l.argumentsInLua(lib.Qualify(task)) }
	}
	return place
}

func (l *loader) libraryRunbookWithoutHosts(name string) diag.List {
	detail := fmt.Sprintf("The runbook %q specifies no hosts. Use it as a task in a runbook of the site, "+
		"and set \"hosts\" or \"cluster\" in that calling runbook.", name)
	if len(l.skeleton.clusters) > 1 {
		detail += " Or choose a cluster: pass --cluster, or set \"cluster\" in the schedule block."
	}
	return diag.Error("Runbook without hosts", detail, l.decls.runbooks.byName[name].DefRange)
}
