package runbooks

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
)

// Document.Sources fingerprints the parts of a site that a runbook depends on, so that a resume notices edits. Its
// sourceWalk follows references, and stores the content of each part that it reaches in w.found. This file adds
// libraries to that walk. A library counts as a single part, with one digest for all its files.

// reachLibrary adds a library's digest to the sources that are fingerprinted for a runbook (see Document.Sources). The
// name "" adds all libraries.
func (w *sourceWalk) reachLibrary(name string) {
	for _, lib := range w.doc.Libraries {
		part := "library." + lib.Name
		if w.found[part] != nil || (name != "" && lib.Name != name) {
			continue
		}
		w.found[part] = lib.Digest
		for _, locals := range w.parts[part] {
			w.appendNode(nil, locals) // only to follow the references of the library's locals to the inventory
		}
	}
}

// reachLibraries adds the libraries that may be used through a computed name, by a script or by apply_runbook. A script
// runbook has no steps, and may use any library.
func (w *sourceWalk) reachLibraries(rb *engine.Runbook) {
	if len(rb.Steps) == 0 {
		w.reachLibrary("")
	}
	for _, t := range rb.Tasks() {
		if lib := w.doc.libraryOf[t.Range.Filename]; lib != nil {
			w.reachLibrary(lib.Name)
		}
	}
}

// reachLibraryOf adds the library to which a name such as runbook.LIBRARY.NAME belongs.
func (w *sourceWalk) reachLibraryOf(kind, label string) {
	name, _, qualified := strings.Cut(label, ".")
	if qualified && (kind == "runbook" || kind == "module" || kind == "gate") {
		w.reachLibrary(name)
	}
}

// isCoveredByLibrary reports whether a file that was read needs no fingerprint of its own, because it belongs to a library
// that has one, or that the runbook does not use. named says that the runbook has the file's name in its text.
func (w *sourceWalk) isCoveredByLibrary(path string, named bool) bool {
	lib := w.doc.Libraries.Holding(path)
	if lib == nil {
		return false
	}
	hasDigest := w.found["library."+lib.Name] != nil
	isLibraryItself := path == lib.Root // loading a library records its folder as a file that was read
	return hasDigest || isLibraryItself || !named
}

// filesWithLibraries are the site's HCL files, and then those of its libraries.
func (d *Document) filesWithLibraries() []string {
	files := slices.Clone(d.Names)
	for _, lib := range d.Libraries {
		files = append(files, lib.Files...)
	}
	return files
}
