package runbooks

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/guestrule"
	"github.com/zclconf/go-cty/cty"
)

const policiesArgument = "guests"

// GuestPolicies are the policies by guest ID that the site's defaults, schedules and tasks have for a cluster.
func (d *Document) GuestPolicies(cluster string) (all []guestrule.Entry) {
	add := func(v cty.Value, place string, shared bool) {
		for _, id := range policyIDs(v) {
			e := guestrule.Entry{ID: id, Place: place}
			if !shared || len(d.Site.Clusters) == 1 {
				e.Cluster = cluster
			}
			all = lists.AppendNew(all, e)
		}
	}
	defaults := d.defaults.overlaidWith(d.clusterDefaults[cluster])
	for _, runbook := range slices.Sorted(maps.Keys(defaults)) {
		if g, set := defaults[runbook][policiesArgument]; set {
			_, own := d.clusterDefaults[cluster][runbook][policiesArgument]
			add(g.value, "the defaults at "+place(g.at), !own)
		}
	}
	for _, s := range d.Schedules {
		if s.Cluster == cluster {
			add(s.policies(), "the schedule at "+place(s.Range), s.Family != "")
		}
	}
	known := lists.Map(all, func(e guestrule.Entry) int { return e.ID })
	declared := len(all)
	for _, rb := range d.Builds() {
		if info := d.infoOf(rb.Name); !info.BuiltIn && rb.Cluster != nil && rb.Cluster.Name == cluster {
			for _, v := range d.drainPolicies(rb) {
				add(v, fmt.Sprintf("runbook %q", rb.Name), len(info.Clusters) > 1)
			}
		}
	}
	// A task may have got its policies from the defaults or a schedule.
	own := lists.Filter(all[declared:], func(e guestrule.Entry) bool { return !slices.Contains(known, e.ID) })
	return slices.Concat(all[:declared], own)
}

func (s Schedule) policies() cty.Value {
	for _, argument := range s.Arguments {
		if text, found := strings.CutPrefix(argument, policiesArgument+"="); found {
			expr, _ := hclsyntax.ParseExpression([]byte(text), "", hcl.InitialPos) // what is no literal is unknown
			v, _ := expr.Value(nil)
			return v
		}
	}
	return cty.DynamicVal
}

func (d *Document) drainPolicies(rb *engine.Runbook) (all []cty.Value) {
	for _, t := range rb.Tasks() {
		if t.Module.Spec().Name != "drain" || t.Values == nil {
			continue
		}
		for _, node := range rb.Cluster.Nodes {
			host, _ := d.Site.Host(node)
			if v := t.Values(engine.Scope{Host: &host}); v.Type().IsObjectType() && v.Type().HasAttribute(policiesArgument) {
				all = append(all, v.GetAttr(policiesArgument))
			}
		}
	}
	return all
}

// policyIDs reads { "104" = "shutdown" } and ["vm:104"]. Other arguments of the same name have other forms.
func policyIDs(v cty.Value) (ids []int) {
	v, _ = v.UnmarkDeep()
	if !v.IsWhollyKnown() || v.IsNull() || !v.CanIterateElements() {
		return nil
	}
	for it := v.ElementIterator(); it.Next(); {
		key, value := it.Element()
		if value.IsNull() || value.Type() != cty.String {
			continue
		}
		_, number, _ := strings.Cut(value.AsString(), ":")
		if key.Type() == cty.String && slices.Contains(guestrule.Names, value.AsString()) {
			number = key.AsString()
		}
		if id, err := strconv.Atoi(number); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}
