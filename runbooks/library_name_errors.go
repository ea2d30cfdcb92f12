package runbooks

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// A site uses the runbook or module "backup" of the library "ops" by writing "ops.backup" as a task's first label. If that
// label cannot be resolved, this file looks for four mistakes:
//
//  1. A task inside a library uses something that exists, but belongs to the site or to another library.
//  2. The library has no such name: "ops.missing".
//  3. There is no such library: "missing.backup".
//  4. The prefix was forgotten: "backup".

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
