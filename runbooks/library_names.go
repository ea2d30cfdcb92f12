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

// Inside the library "ops", a task refers to the library's runbook or module as "backup", while the site calls it "ops.backup".
// This file rewrites the library's names to the qualified form. If a name cannot be resolved, it looks for four mistakes:
//
//  1. A task inside a library uses something that exists, but belongs to the site or to another library.
//  2. The library has no such name: "ops.missing".
//  3. There is no such library: "missing.backup".
//  4. The prefix was forgotten: "backup".

// adoptDeclarations adds a library's blocks to the site as LIBRARY.NAME, which cannot collide with the site's names.
// own has the library's blocks, and l.decls the site's. Each kind of block has a list of names (order) and a map (byName).
func (l *loader) adoptDeclarations(lib *library.Library, own *declarations) {
	lib.Tasks = map[string]bool{}
	for _, name := range slices.Concat(own.runbooks.order, own.modules.order) {
		_, isModule := l.opts.Modules.Get(name)
		hiddenByBuiltIn := isModule && isReserved(name)
		lib.Tasks[name] = !hiddenByBuiltIn // lib.Qualify adds the prefix only if this is true
	}
	l.adoptLibraryRunbooks(lib, own)
	for _, name := range own.modules.order {
		l.adoptLibraryBlock(lib, &l.decls.modules, own.modules.byName[name])
	}
	if len(l.decls.clusters.order) > 0 { // a site of plain hosts has no guests that gates could protect
		for _, name := range own.gates.order {
			l.adoptLibraryBlock(lib, &l.decls.gates, own.gates.byName[name])
		}
	}
	l.decls.settings = append(l.decls.settings, own.settings...)
}

// adoptLibraryRunbooks makes a library's runbooks available by name. The loader builds all runbooks in
// l.decls.runbooks.order, but these are to be built only when used, so their names move to a separate list.
func (l *loader) adoptLibraryRunbooks(lib *library.Library, own *declarations) {
	firstAdopted := len(l.decls.runbooks.order)
	for _, name := range own.runbooks.order {
		l.qualifyTasks(lib, name, own.runbooks.byName[name].Body)
		l.adoptLibraryBlock(lib, &l.decls.runbooks, own.runbooks.byName[name])
	}
	l.libraries.runbooks = append(l.libraries.runbooks, l.decls.runbooks.order[firstAdopted:]...)
	l.decls.runbooks.order = l.decls.runbooks.order[:firstAdopted]
}

// adoptLibraryBlock renames a block to LIBRARY.NAME, and adds it to the site's blocks of its kind.
func (l *loader) adoptLibraryBlock(lib *library.Library, into *named, b *hcl.Block) {
	b.Labels[0] = lib.Name + "." + b.Labels[0] // this also changes the syntax tree, which fingerprints and editors read
	l.src.add(into.add(b))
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

// resolveBuiltIn finds a built-in module or runbook, ignoring the site's own.
func (l *loader) resolveBuiltIn(name string) (module.Module, *hcl.Block) {
	if m, ok := l.opts.Modules.Get(name); ok {
		return m, nil
	}
	b, _ := l.stockRunbook(name)
	return nil, b
}

// explainLibraryTask reports a task that was not resolved, and returns false if that has nothing to do with libraries.
func (l *loader) explainLibraryTask(task *hcl.Block) bool {
	name := task.Labels[0]
	if l.inUnusableLibrary(name) { // the error in the library block has been reported
		return true
	}
	detail := l.libraryNameMistake(task)
	if detail == "" {
		return false
	}
	l.report(diag.Error(diag.Unknown("module"), detail, task.LabelRanges[0]))
	return true
}

// libraryNameMistake describes the first of the four mistakes that applies, or returns "".
func (l *loader) libraryNameMistake(task *hcl.Block) string {
	name := task.Labels[0]
	if declared := l.decls.modules.byName[name] != nil || l.decls.runbooks.byName[name] != nil; declared {
		if !l.refersOutsideLibrary(task) {
			return ""
		}
		return fmt.Sprintf("%q is not part of this library. "+
			"A library can use only built-in runbooks and modules, and the ones that it defines.", name)
	}
	prefix, short, _ := strings.Cut(name, ".")
	hasPrefix := short != ""
	if lib := l.libraries.byName[prefix]; hasPrefix && lib != nil {
		available := slices.Sorted(maps.Keys(lib.Tasks))
		return fmt.Sprintf("The library %q has no runbook or module %q.%s", prefix, short, suggestion(short, available))
	}
	if hasPrefix && !strings.Contains(short, ".") {
		return fmt.Sprintf("%q is not a module, and there is no library %q.%s", name, prefix, diag.DidYouMean(prefix, l.decls.libraries.order))
	}
	if qualified := l.qualifiedName(name); qualified != "" && !l.refersOutsideLibrary(task) {
		return fmt.Sprintf("%q is not a module. Did you mean %q?", name, qualified)
	}
	return ""
}

// refersOutsideLibrary reports whether a task of a library names something else than the library's own runbooks and modules.
func (l *loader) refersOutsideLibrary(task *hcl.Block) bool {
	lib := l.libraries.byFile[task.DefRange.Filename]
	return lib != nil && !strings.HasPrefix(task.Labels[0], lib.Name+".")
}

// inUnusableLibrary reports whether a name belongs to a library whose block has an error.
func (l *loader) inUnusableLibrary(name string) bool {
	prefix, _, qualified := strings.Cut(name, ".")
	return qualified && l.decls.libraries.byName[prefix] != nil && l.libraries.byName[prefix] == nil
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
