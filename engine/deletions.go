package engine

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// An approval never covers a deletion that the plan did not show. This file therefore adds placeholder deletions to
// the plans of conditional and deferred tasks, whose real changes are known only during the run. For example, a task removes
// a file whose path an earlier command prints. Its plan then says "delete the file that task cleanup names".
//
// deletionOf words that text, which is kept in HostPlan.footprint.Deletion, and announceDeletion turns it into a change.

// announceDeletion returns the placeholder change for a deletion whose object only the run can find.
func announceDeletion(hp *HostPlan) []module.Change {
	host := cmp.Or(hp.whatItReads.Host, hp.Host) // The first is the machine that the task acts on, which may be a delegate.
	return []module.Change{{
		ID: host + "/delete", Host: host, Summary: hp.footprint.Deletion, Action: module.Delete,
		Risk: module.RiskDestructive, Facts: []any{hp.footprint.Deletion},
	}}
}

// isAnnouncedDeletion reports whether a change comes from announceDeletion, and not from the task's module.
func (h *HostPlan) isAnnouncedDeletion(c module.Change) bool {
	id := c.Host + "/delete"
	return c.ID == id || c.ID == id+"["+h.Item+"]"
}

// deletionOf describes what a task deletes, also while some of its arguments are unknown. It is "" for any other task.
// All modules say so with state or ensure = "absent".
func (n *node) deletionOf(arguments cty.Value) string {
	values := attributes(arguments)
	text := func(name string) string { return publicArgumentText(values, name) }
	if text("state") != "absent" && text("ensure") != "absent" {
		return ""
	}
	extent := ""
	if text("recursive") == "true" && n.usesGeneralModule() {
		extent = ", and everything in it"
	}
	name := cmp.Or(text("path"), text("id"), text("name"))
	if name != "" && !n.task.Sensitive && isWhollyKnown(values, "path", "id", "name") {
		return "delete " + n.spec.Name + " " + name + extent
	}
	return fmt.Sprintf("delete the %s that task %s names", n.spec.Name, n.task.Name) + extent
}

// publicArgumentText returns an argument as a string, or "" if it is missing, secret (marked) or not known yet.
func publicArgumentText(values map[string]cty.Value, name string) string {
	if v, has := values[name]; !has || v.IsNull() {
		return ""
	}
	v, err := convert.Convert(values[name], cty.String)
	if err != nil || v.IsMarked() || !v.IsKnown() || v.IsNull() {
		return ""
	}
	return v.AsString()
}

func isWhollyKnown(values map[string]cty.Value, names ...string) bool {
	return !slices.ContainsFunc(names, func(name string) bool {
		v, has := values[name]
		return has && !v.IsWhollyKnown()
	})
}

// withDeletion replaces the plan of a deferred task with a deletion, if its arguments say that it is one.
func (p *planner) withDeletion(n *node, scope Scope, deferred HostPlan) HostPlan {
	if n.task.Values == nil {
		return deferred
	}
	hp := HostPlan{Host: deferred.Host, Item: deferred.Item, Condition: "depends on the result of " + n.describeUsedTasks()}
	args, _ := n.argumentsOf(scope)
	hp.footprint = n.footprint(args)
	hp.whatItReads = n.readerOf(n.actsOn(p.b, hp.Host).Name, hp.footprint)
	if hp.footprint.Deletion = n.deletionOf(n.task.Values(scope)); hp.footprint.Deletion == "" {
		return deferred
	}
	hp.guessed = true          // Later tasks must not count on the deletion.
	hp.argumentsUnknown = true // The approval covers the task, whichever object it finds.
	hp.Changes = announceDeletion(&hp)
	return hp
}

// guessDeletion is withDeletion for a task whose items or hosts are not known, unless its plans show a deletion already.
func (p *planner) guessDeletion(n *node, s *subject, plans []HostPlan) []HostPlan {
	shown := func(h HostPlan) bool { return slices.ContainsFunc(h.Changes, isDangerous) }
	if !p.showsLikelyChanges() || slices.ContainsFunc(plans, shown) {
		return nil
	}
	hp := p.withDeletion(n, p.e.scope(p.b, n, p.b.host(s.name), nil, p.results.view()), HostPlan{Host: s.name})
	if deletes := len(hp.Changes) > 0; !deletes {
		return nil
	}
	hp.Item = "*" // The plan stands for all items.
	return []HostPlan{hp}
}

// isDangerous reports whether a change must be shown even if the plan has little reason to expect it.
func isDangerous(c module.Change) bool {
	return c.Action == module.Delete || c.Risk == module.RiskDestructive || c.Final != ""
}
