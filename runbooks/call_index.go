package runbooks

import (
	"strings"
)

// The loader validates each runbook on its own, including those that are written only to be called by other runbooks.
// Such a runbook gets its hosts from its caller, so it is no error that it has none. This file recognizes these runbooks.
// The first label of a task block names the module or runbook that the task uses.

// findCalledRunbooks records in l.usedAsTask the runbooks and modules that a hook or another runbook uses.
func (l *loader) findCalledRunbooks() {
	l.usedAsTask = map[string]bool{}
	for _, task := range taskBlocksIn(l.decls.hooks...) {
		l.usedAsTask[task.Labels[0]] = true
	}
	for name, caller := range l.decls.runbooks.byName {
		for _, task := range taskBlocksIn(caller) {
			if task.Labels[0] != name {
				l.usedAsTask[task.Labels[0]] = true
			}
		}
	}
}

// getsHostsFromCaller reports whether the runbook may lack hosts, because other runbooks call it and it is currently
// built only for validation.
func (bu *builder) getsHostsFromCaller() bool {
	outermost, _, _ := strings.Cut(bu.name, "/") // the name is a path of calls
	chosenToRun := bu.l.opts.Runbook == outermost
	return !chosenToRun && bu.l.usedAsTask[outermost]
}
