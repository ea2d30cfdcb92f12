// Package depends determines whether a problem in a plan may be caused by an earlier task that could not be planned.
// Such a task has no changes, so its arguments must show what it would have created. The answer only decides which
// problems are shown first: a plan with any problem is never applied.
//
// For example, the task for the storage "fast" is refused, and a later task reports that its VM's storage "fast" does
// not exist. Task.Explains recognises the second problem as a consequence of the first.
package depends

import (
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/inventory"
	"github.com/zclconf/go-cty/cty"
)

// Task is a task, or one of its items, that could not be planned.
type Task struct {
	Module string
	// Host is "" for a task that works on a whole cluster.
	Host string
	// Makes are the names of the objects that the task would create. Uses has one line for each value in its arguments.
	Makes []string
	Uses  string
	// Unreached means that the task failed only for an unreachable host that --limit can exclude. The objects that it
	// created in earlier runs then still exist.
	Unreached bool

	traits traits.Traits
}

// Describe is the Task for some arguments, which may be cty.NilVal. nodes are those of the cluster in the inventory.
func Describe(m module.Module, label string, args cty.Value, nodes []inventory.Host) Task {
	t := Task{Module: m.Spec().Name, traits: traits.Of(m)}
	made := t.traits.Makes // Thing is the kind of object that the module creates; Reads selects the arguments that name it
	uses := argumentValues(args, nil)
	for _, h := range nodes {
		if made.Thing == traits.Members {
			t.Makes = append(t.Makes, h.Name)
		}
		for _, link := range h.Node.Links {
			uses = append(uses, link.Address.String())
		}
	}
	t.Uses = strings.Join(uses, "\n")
	for _, name := range argumentValues(args, made.Reads) {
		if p, err := netip.ParsePrefix(name); err == nil {
			name = p.Addr().String()
		} else if isFile(made.Thing) {
			name = path.Base(name)
		}
		t.Makes = append(t.Makes, name)
	}
	if made.Reads(traits.Label) {
		t.Makes = append(t.Makes, label)
	}
	return t
}

// Explains reports whether the failure of t may have caused a later task's problem, whose text is saw. That is so if
// the later task depends on t's whole module, or if both its arguments and its problem name an object that t creates.
func (t Task) Explains(later Task, saw string) bool {
	if t.Host != "" && later.Host != "" && t.Host != later.Host {
		return false
	}
	if !t.Unreached && t.isPrerequisiteOf(later) {
		return true
	}
	thing := t.traits.Makes.Thing
	return strings.Contains(saw, nounOf(thing)) && slices.ContainsFunc(t.Makes, func(name string) bool {
		named := isFile(thing) || mentions(saw, name) // a file's problem may name only its place
		return named && mentions(later.Uses, name)
	})
}

// isPrerequisiteOf reports whether a later task needs t's module, whatever their arguments. Either all tasks for a
// whole cluster need that module (CarriesAll), or the later task's module lists it (RestsOn).
func (t Task) isPrerequisiteOf(later Task) bool {
	worksOnCluster := later.Host == ""
	return (t.traits.CarriesAll && worksOnCluster) || slices.Contains(later.traits.RestsOn, t.Module)
}

// Provides is like Explains for a task t that is excluded from the run, and has usually done its work in an earlier
// run. With byName, the later task must name an object that t creates.
func (t Task) Provides(later Task, saw string, byName bool) bool {
	// With Unreached, Explains compares only names. A module that all cluster tasks need would otherwise explain even
	// the problems that are not about the cluster.
	t.Unreached = byName || (t.traits.CarriesAll && !strings.Contains(saw, "cluster"))
	return t.Explains(later, saw)
}

// nounOf returns the words that appear in any problem about this kind of object, or "" if a problem may give only the
// object's name.
func nounOf(thing traits.Thing) string {
	switch thing {
	case traits.Path, traits.Volume, traits.Guest:
		return ""
	case traits.PCIMapping, traits.USBMapping, traits.DirMapping:
		return "mapping"
	case traits.Members:
		return "not a node"
	default:
		return string(thing)
	}
}

// isFile reports whether the names of a thing are paths or URLs.
func isFile(thing traits.Thing) bool { return thing == traits.Path || thing == traits.Volume }

// argumentValues returns the strings and numbers in the wanted arguments. If wanted is nil, it covers all arguments
// and includes the keys of maps.
func argumentValues(v cty.Value, wanted func(argument string) bool) (all []string) {
	if v == cty.NilVal {
		return nil
	}
	v, _ = v.UnmarkDeep()
	for at, v := range cty.DeepValues(v) {
		var argument []string
		for _, step := range at {
			if a, ok := step.(cty.GetAttrStep); ok {
				argument = append(argument, a.Name)
			}
		}
		switch {
		case v.IsNull() || !v.IsKnown():
		case wanted != nil && !wanted(strings.Join(argument, ".")):
		case v.Type() == cty.String && v.AsString() != "":
			all = append(all, v.AsString())
		case v.Type() == cty.Number && v.AsBigFloat().Sign() != 0:
			all = append(all, v.AsBigFloat().Text('f', -1))
		case wanted == nil && len(at) > 0 && (v.Type().IsMapType() || v.Type().IsObjectType()):
			for key := range v.AsValueMap() {
				all = append(all, key)
			}
		}
	}
	return all
}

// mentions reports whether a text has a name, and not only as a part of a longer one.
func mentions(text, name string) bool {
	return strings.Contains(text, name) &&
		regexp.MustCompile(`(^|[^\w.-])`+regexp.QuoteMeta(name)+`\.?($|[^\w.-])`).MatchString(text)
}
