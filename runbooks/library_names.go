package runbooks

import (
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/library"
)

// A library is a folder of runbooks, modules and gates that several sites share. Inside the library "ops", a task
// refers to the library's runbook as "backup", while the site calls it "ops.backup". This file rewrites the library's
// names to the qualified form. A task block's first label names its module or runbook.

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
