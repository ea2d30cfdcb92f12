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
	"github.com/pxrun/pxrun/internal/plan/library"
)

// A library is a folder of runbooks, modules and gates that several sites share. Inside the library "ops", a task
// refers to the library's runbook as "backup", while the site calls it "ops.backup". This file rewrites the library's
// names to the qualified form, and explains names that cannot be resolved. A task block's first label names its module
// or runbook.

// adoptDeclarations adds a library's blocks to the site as LIBRARY.NAME, which cannot collide with the site's names.
// The runbooks are omitted from decls.runbooks.order, so they are built only when used, like built-in runbooks.
func (l *loader) adoptDeclarations(lib *library.Library, own *declarations) {
	lib.Tasks = map[string]bool{}
	for _, name := range slices.Concat(own.runbooks.order, own.modules.order) {
		_, isModule := l.opts.Modules.Get(name)
		hiddenByBuiltIn := isModule && isReserved(name)
		lib.Tasks[name] = !hiddenByBuiltIn // lib.Qualify adds the prefix only if this is true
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

// qualifyTasks adds the library's prefix to the tasks that use its runbooks and modules. The exception is a runbook
// that wraps a built-in module or runbook of the same name, and would otherwise call itself.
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
	case l.inUnusableLibrary(name): // the error in the library block has been reported
		return true
	case declared && l.refersOutsideLibrary(task):
		detail = fmt.Sprintf("%q is not part of this library. A library can use only built-in runbooks and modules, and the ones that it defines.", name)
	case !declared && lib != nil && short != "": // "ops.missing"
		detail = fmt.Sprintf("The library %q has no runbook or module %q.%s", prefix, short, suggestion(short, slices.Sorted(maps.Keys(lib.Tasks))))
	case !declared && short != "" && !strings.Contains(short, "."): // "missing.backup"
		detail = fmt.Sprintf("%q is not a module, and there is no library %q.%s", name, prefix, diag.DidYouMean(prefix, l.decls.libraries.order))
	case !declared && qualified != "" && !l.refersOutsideLibrary(task): // "backup", written in the site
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
