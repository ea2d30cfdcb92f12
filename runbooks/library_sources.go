package runbooks

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
)

// reachLibrary takes in the whole contents of a library; "" stands for all libraries.
func (w *sourceWalk) reachLibrary(name string) {
	for _, lib := range w.d.Libraries {
		part := "library." + lib.Name
		if w.found[part] != nil || (name != "" && lib.Name != name) {
			continue
		}
		w.found[part] = lib.Digest
		for _, locals := range w.parts[part] {
			w.appendNode(nil, locals) // they may refer to the inventory
		}
	}
}

// reachLibraries takes in the libraries that no name in the files leads to: a script and apply_runbook may compute one.
func (w *sourceWalk) reachLibraries(rb *engine.Runbook) {
	if len(rb.Steps) == 0 {
		w.reachLibrary("")
	}
	for _, t := range rb.Tasks() {
		if lib := w.d.libraryOf[t.Range.Filename]; lib != nil {
			w.reachLibrary(lib.Name)
		}
	}
}

// reachLibraryOf takes in the library of a part such as runbook.LIBRARY.NAME.
func (w *sourceWalk) reachLibraryOf(kind, label string) {
	name, _, qualified := strings.Cut(label, ".")
	if qualified && (kind == "runbook" || kind == "module" || kind == "gate") {
		w.reachLibrary(name)
	}
}

// isCoveredByLibrary reports whether a file that was read needs no fingerprint of its own, because it belongs to a library
// that has one, or that the runbook does not use. named says that the runbook has the file's name in its text.
func (w *sourceWalk) isCoveredByLibrary(path string, named bool) bool {
	lib := w.d.Libraries.Holding(path)
	return lib != nil && (w.found["library."+lib.Name] != nil || path == lib.Root || !named)
}

// filesWithLibraries are the site's HCL files, and then those of its libraries.
func (d *Document) filesWithLibraries() []string {
	files := slices.Clone(d.Names)
	for _, lib := range d.Libraries {
		files = append(files, lib.Files...)
	}
	return files
}
