package report

import (
	"slices"
	"strings"
)

// writeSigns explains in one line the signs that the tasks of the plan use.
func (v *planView) writeSigns() {
	used := map[string]bool{}
	for _, t := range v.plan.Tasks {
		if t.Deferred != "" || len(deferredHosts(t)) > 0 || hasOnlyChecks(t) || hasClosedGate(t) {
			used["?"] = true
		}
		for c := range eachChange(t) {
			sign, _ := symbol(c.Change)
			used[sign] = true
		}
	}
	entries := []string{"+ create", "~ update", "- delete", "> run", "! reboot", "? decided in the run"}
	entries = slices.DeleteFunc(entries, func(entry string) bool { return !used[entry[:1]] })
	if len(entries) > 0 {
		v.hanging(v.paint(dim, "Legend:")+" ", dim, strings.Join(entries, ", "))
	}
}
