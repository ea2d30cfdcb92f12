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

// A guest policy says what a drain does with a guest that cannot migrate live, as in guests = { "104" = "shutdown" }.
// This file lists the guest IDs for which the site has a policy, so that the controller can check them against the
// cluster.

const policiesArgument = "guests"

// GuestPolicies lists the guests for which the site's defaults, schedules and tasks have a policy in a cluster.
func (d *Document) GuestPolicies(cluster string) []guestrule.Entry {
	configured := d.policyEntries(cluster, d.policiesInDefaultsAndSchedules(cluster))
	configuredIDs := lists.Map(configured, func(e guestrule.Entry) int { return e.ID })
	// A task may have got its policies from the defaults or a schedule, so do not list those guests again.
	isNew := func(e guestrule.Entry) bool { return !slices.Contains(configuredIDs, e.ID) }
	return slices.Concat(configured, lists.Filter(d.policyEntries(cluster, d.policiesInTasks(cluster)), isNew))
}

// policySource is one value of the argument `guests`.
type policySource struct {
	value  cty.Value
	place  string // for messages
	shared bool   // it may also apply to other clusters
}

func (d *Document) policyEntries(cluster string, sources []policySource) (entries []guestrule.Entry) {
	for _, source := range sources {
		for _, entry := range entriesIn(source.value) {
			entry.Place = source.place
			// An entry without a cluster means that the guest may be in any of them.
			if !source.shared || len(d.Site.Clusters) == 1 {
				entry.Cluster = cluster
			}
			entries = lists.AppendNew(entries, entry)
		}
	}
	return entries
}

func (d *Document) policiesInDefaultsAndSchedules(cluster string) (sources []policySource) {
	defaults := d.defaults.overlaidWith(d.clusterDefaults[cluster])
	for _, runbook := range slices.Sorted(maps.Keys(defaults)) {
		if argument, set := defaults[runbook][policiesArgument]; set {
			_, forCluster := d.clusterDefaults[cluster][runbook][policiesArgument]
			sources = append(sources, policySource{value: argument.value, place: "the defaults at " + place(argument.at), shared: !forCluster})
		}
	}
	for _, s := range d.Schedules {
		if s.Cluster == cluster {
			forSeveralClusters := s.Family != ""
			sources = append(sources, policySource{value: s.policies(), place: "the schedule at " + place(s.Range), shared: forSeveralClusters})
		}
	}
	return sources
}

func (d *Document) policiesInTasks(cluster string) (sources []policySource) {
	for _, rb := range d.Builds() {
		if info := d.infoOf(rb.Name); !info.BuiltIn && rb.Cluster != nil && rb.Cluster.Name == cluster {
			for _, v := range d.drainPolicies(rb) {
				sources = append(sources, policySource{value: v, place: fmt.Sprintf("runbook %q", rb.Name), shared: len(info.Clusters) > 1})
			}
		}
	}
	return sources
}

// policies returns the schedule's argument `guests`, or an unknown value if the schedule does not set it.
func (s Schedule) policies() cty.Value {
	for _, argument := range s.Arguments {
		if text, found := strings.CutPrefix(argument, policiesArgument+"="); found {
			expr, _ := hclsyntax.ParseExpression([]byte(text), "", hcl.InitialPos) // anything but a literal evaluates to unknown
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

// entriesIn returns the policies in a value of `guests`. It ignores other elements, since any runbook may use that name.
func entriesIn(v cty.Value) (entries []guestrule.Entry) {
	v, _ = v.UnmarkDeep()
	if !v.IsWhollyKnown() || v.IsNull() || !v.CanIterateElements() {
		return nil
	}
	for it := v.ElementIterator(); it.Next(); {
		key, value := it.Element()
		if value.IsNull() || value.Type() != cty.String {
			continue
		}
		if id, err := guestIDOfPolicy(key, value.AsString()); err == nil {
			entries = append(entries, guestrule.Entry{ID: id, Stops: value.AsString() == "shutdown" || value.AsString() == "leave"})
		}
	}
	return entries
}

func guestIDOfPolicy(key cty.Value, value string) (int, error) {
	if key.Type() == cty.String && slices.Contains(guestrule.Names, value) { // { "104" = "shutdown" }
		return strconv.Atoi(key.AsString())
	}
	_, id, _ := strings.Cut(value, ":") // ["vm:104"]
	return strconv.Atoi(id)
}
