package engine

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// Suppose that the task "cleanup" removes a file whose path an earlier command prints. The plan cannot know that path,
// so it would defer the task to the run and show no change. But an approval never covers a deletion that the plan did not
// show. This file therefore gives such a task (node) a placeholder change: "delete the file that task cleanup names".

// deferOrAnnounceDeletion takes the plan of a deferred task. If the task deletes something, it returns a plan with the placeholder
// change instead.
func (p *planner) deferOrAnnounceDeletion(n *node, scope Scope, deferred HostPlan) HostPlan {
	if n.task.Values == nil { // Values would give the arguments as far as they are known.
		return deferred
	}
	hp := HostPlan{Host: deferred.Host, Item: deferred.Item, Condition: "depends on the result of " + n.describeUsedTasks()}
	args, _ := n.argumentsOf(scope)
	hp.setFootprint(n, n.actsOn(p.b, hp.Host).Name, args)

	summary := n.deletionOf(n.task.Values(scope))
	if summary == "" {
		return deferred
	}
	hp.footprint.Deletion = summary
	hp.guessed = true          // Later tasks must not count on the deletion.
	hp.argumentsGuessed = true // The approval covers the task, whichever object it finds.
	hp.Changes = announceDeletion(&hp)
	return hp
}

// guessDeletion handles a task for which even the items or hosts are unknown. It returns one additional plan with the
// placeholder change, or nil if the task deletes nothing or its plans already show a dangerous change.
func (p *planner) guessDeletion(n *node, s *subject, plans []HostPlan) []HostPlan {
	showsDanger := func(h HostPlan) bool { return slices.ContainsFunc(h.Changes, isDangerous) }
	if !p.showsLikelyChanges() || slices.ContainsFunc(plans, showsDanger) {
		return nil
	}
	scopeWithoutItem := p.e.scope(p.b, n, p.b.host(s.name), nil, p.results.view())
	hp := p.deferOrAnnounceDeletion(n, scopeWithoutItem, HostPlan{Host: s.name})
	if len(hp.Changes) == 0 {
		return nil
	}
	hp.Item = "*" // The plan stands for all items.
	return []HostPlan{hp}
}

// isDangerous reports whether a change must be shown even if the plan has little reason to expect it.
func isDangerous(c module.Change) bool {
	return c.Action == module.Delete || c.Loss() != ""
}

func (h HostPlan) mayDelete() bool {
	return h.footprint.Deletion != "" || slices.ContainsFunc(h.Changes, isDangerous)
}

// announceDeletion builds the placeholder change from the summary in hp.footprint.Deletion.
func announceDeletion(hp *HostPlan) []module.Change {
	actsOn := hp.whatItReads.Host // With delegate_to, this is not hp.Host.
	host, summary := cmp.Or(actsOn, hp.Host), hp.footprint.Deletion
	return []module.Change{{
		ID: host + "/delete", Host: host, Summary: summary, Action: module.Delete,
		Risk: module.RiskDestructive,
	}}
}

// deletionOf returns the summary of the placeholder change, or "" if the task deletes nothing. In every module, a task
// deletes with state = "absent" or ensure = "absent". The summary names the object if that is known and not secret.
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
