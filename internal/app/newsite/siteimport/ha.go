package siteimport

import (
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/zclconf/go-cty/cty"
)

// highAvailability writes resources that are treated alike as one task, then groups and rules.
func (w *writer) highAvailability() {
	type likeness struct {
		state, comment          string
		maxRestart, maxRelocate int
		failback, noRebalance   bool
	}
	alike := map[likeness][]string{}
	var order []likeness
	guests := map[string]bool{}
	if len(w.HA.Resources) > 0 {
		for _, g := range w.Storage.Guests {
			guests[g.ID] = true
		}
	}
	for _, r := range w.HA.Resources {
		if why := w.unusable(r, guests); why != "" { // it would take all others of its task with it
			w.note("HA resource %s is not imported: %s", r.SID, why)
			continue
		}
		k := likeness{r.State, w.imported("ha_resource", "comment", r.Comment), r.MaxRestart, r.MaxRelocate, r.Failback, r.NoRebalance}
		if alike[k] == nil {
			order = append(order, k)
		}
		alike[k] = append(alike[k], r.SID)
	}
	for _, k := range order {
		b := w.task("ha_resource", "ha_"+k.state)
		slices.Sort(alike[k])
		setList(b, "resources", alike[k])
		set(b, "state", k.state)
		setInt(b, "max_restart", k.maxRestart)
		setInt(b, "max_relocate", k.maxRelocate)
		if !k.failback {
			setBool(b, "failback", false)
		}
		if k.noRebalance {
			setBool(b, "auto_rebalance", false)
		}
		if k.comment != "" {
			set(b, "comment", k.comment)
		}
	}
	for _, g := range w.HA.Groups {
		if w.namesRemovedNode("group", g.Name, g.Nodes) {
			continue
		}
		var members []string
		for _, r := range w.HA.Resources {
			if r.Group == g.Name {
				members = append(members, r.SID)
			}
		}
		w.group(g.Name, g.Nodes, members, g.Restricted, !g.NoFailback, g.Comment)
	}
	for _, r := range w.HA.Rules {
		w.rule(r)
	}
}

// unusable says why no task can declare a resource; "" if one can.
func (w *writer) unusable(r ha.Resource, guests map[string]bool) string {
	_, id, _ := strings.Cut(r.SID, ":")
	switch {
	case !guests[id]:
		return "there is no such guest"
	case w.HA.Manager != nil && w.HA.Manager.Services[r.SID].State == "error":
		return "it is in the error state"
	}
	return ""
}

func (w *writer) group(name string, nodes ha.Nodes, members []string, restricted, failback bool, comment string) {
	b := w.task("ha_group", name)
	set(b, "name", name)
	setNodes(b, nodes)
	setList(b, "resources", members)
	setBool(b, "restricted", restricted)
	setBool(b, "failback", failback)
	w.setText(b, "ha_group", "comment", comment)
}

func setNodes(b *hclwrite.Body, nodes ha.Nodes) {
	values := map[string]cty.Value{}
	for name, priority := range nodes {
		values[name] = cty.NumberIntVal(int64(priority))
	}
	b.SetAttributeValue("nodes", cty.ObjectVal(values))
}

// rule writes a positive node affinity whose guests all fail back alike as the group that it is on both releases, any other as a rule.
func (w *writer) rule(r ha.Rule) {
	if w.namesRemovedNode("rule", r.ID, r.Nodes) {
		return
	}
	if why := r.Unknown(); why != "" {
		w.note("%s", why)
		return
	}
	failback := map[bool]bool{}
	for _, sid := range r.Resources {
		resource, _ := w.HA.Resource(sid)
		failback[resource.Failback] = true
	}
	if r.Type == ha.NodeAffinity && !r.Avoids() && !r.Disabled && len(failback) == 1 {
		w.group(r.ID, r.Nodes, r.Resources, r.Strict, slices.Collect(maps.Keys(failback))[0], r.Comment)
		return
	}
	b := w.task("ha_rule", r.ID)
	set(b, "name", r.ID)
	set(b, "type", r.Type)
	setList(b, "resources", r.Resources)
	if r.Type == ha.NodeAffinity {
		setNodes(b, r.Nodes)
		setBool(b, "strict", r.Strict)
	}
	if r.Affinity != "" {
		set(b, "affinity", r.Affinity)
	}
	if r.Disabled {
		setBool(b, "disabled", true)
	}
	w.setText(b, "ha_rule", "comment", r.Comment)
}

// namesRemovedNode notes a rule or group that no task can express, because one of its nodes has left the cluster.
func (w *writer) namesRemovedNode(kind, id string, nodes ha.Nodes) bool {
	for _, name := range nodes.Names() {
		if w.Conf != nil && !slices.Contains(w.Conf.Names(), name) {
			w.note("HA %s %s is not imported: its node %s is not in the cluster", kind, id, name)
			return true
		}
	}
	return false
}
