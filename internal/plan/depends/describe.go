package depends

import (
	"net/netip"
	"path"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/inventory"
	"github.com/zclconf/go-cty/cty"
)

// A task that could not be planned has no changes to look at. This file reads from its arguments which objects it would
// create (Task.Makes) and which it may refer to (Task.Uses), so that one task's failure can explain another's.

// Describe is the Task for some arguments, which may be cty.NilVal. nodes are those of the cluster in the inventory.
func Describe(m module.Module, label string, args cty.Value, nodes []inventory.Host) Task {
	t := Task{Module: m.Spec().Name, moduleTraits: traits.Of(m)}
	t.Makes = createdNames(t.moduleTraits, label, args, nodes)
	uses := argumentValues(args, nil)
	for _, h := range nodes { // a task may take the addresses of the cluster's links from the inventory
		for _, link := range h.Node.Links {
			uses = append(uses, link.Address.String())
		}
	}
	t.Uses = strings.Join(uses, "\n")
	return t
}

// createdNames returns the names by which other tasks would refer to the objects that a task creates. The module's
// traits declare the kind of these objects, and which arguments name them.
func createdNames(declared traits.Traits, label string, args cty.Value, nodes []inventory.Host) (names []string) {
	kind, namesObject := declared.Makes.Thing, declared.Makes.MatchesArgument
	if kind == traits.Members { // the task joins the nodes to the cluster
		for _, h := range nodes {
			names = append(names, h.Name)
		}
	}
	for _, name := range argumentValues(args, namesObject) {
		if prefix, err := netip.ParsePrefix(name); err == nil {
			name = prefix.Addr().String() // others refer to 10.0.0.1/24 as 10.0.0.1
		} else if isFile(kind) {
			name = path.Base(name)
		}
		names = append(names, name)
	}
	if namesObject(traits.Label) { // as in task "storage" "fast"
		names = append(names, label)
	}
	return names
}

// argumentValues returns the strings and numbers in the wanted arguments. If wanted is nil, it covers all arguments
// and includes the keys of maps.
func argumentValues(v cty.Value, wanted func(argument string) bool) (all []string) {
	if v == cty.NilVal {
		return nil
	}
	wantsAll := wanted == nil
	v, _ = v.UnmarkDeep()
	for at, v := range cty.DeepValues(v) {
		if v.IsNull() || !v.IsKnown() {
			continue
		}
		if !wantsAll && !wanted(dottedArgumentName(at)) {
			continue
		}
		isNested := len(at) > 0 // the keys at the top are only the names of the arguments
		switch {
		case v.Type() == cty.String && v.AsString() != "":
			all = append(all, v.AsString())
		case v.Type() == cty.Number && v.AsBigFloat().Sign() != 0:
			all = append(all, v.AsBigFloat().Text('f', -1))
		case wantsAll && isNested && (v.Type().IsMapType() || v.Type().IsObjectType()):
			for key := range v.AsValueMap() {
				all = append(all, key)
			}
		}
	}
	return all
}

// dottedArgumentName turns a path such as disk[0].storage into "disk.storage".
func dottedArgumentName(at cty.Path) string {
	var names []string
	for _, step := range at {
		if attribute, ok := step.(cty.GetAttrStep); ok {
			names = append(names, attribute.Name)
		}
	}
	return strings.Join(names, ".")
}
