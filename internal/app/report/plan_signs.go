package report

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
)

// writeSigns explains in one line the signs that the tasks of the plan use.
func (v *planView) writeSigns() {
	used := map[string]bool{}
	for _, t := range v.plan.Tasks {
		shown := t // a gate that refuses the plan is listed with the problems, without a sign
		shown.Hosts = slices.DeleteFunc(slices.Clone(t.Hosts), func(h engine.HostPlan) bool { return h.Error != "" })
		if t.Deferred != "" || len(deferredHosts(t)) > 0 || hasOnlyChecks(t) || hasClosedGate(shown) {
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
