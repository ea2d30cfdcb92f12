// Package depends tells whether a problem of a plan may follow from an earlier task that could not be planned. Such a
// task has no changes to forecast from, so its arguments must say what it would have made. The answer only chooses
// which problems are shown first: a plan that has one is never applied.
package depends

import (
	"errors"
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
	// Makes are the names of what it would make, and Uses is a line for each value that it is given.
	Makes []string
	Uses  string
	// Unreached says that it only lacks a host which --limit can leave out. What it has made before is then still there.
	Unreached bool

	traits traits.Traits
}

// Describe is the Task for some arguments, which may be cty.NilVal. nodes are those of the cluster in the inventory.
func Describe(m module.Module, label string, args cty.Value, nodes []inventory.Host) Task {
	t := Task{Module: m.Spec().Name, traits: traits.Of(m)}
	made, uses := t.traits.Makes, argumentValues(args, nil)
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

// Explains reports whether what a later task saw may follow from t. It does if the later task rests on all that t does,
// or if it names something that t makes, and its problem is about that.
func (t Task) Explains(later Task, saw string) bool {
	thing := t.traits.Makes.Thing
	carried := t.traits.CarriesAll && later.Host == ""
	switch {
	case t.Host != "" && later.Host != "" && t.Host != later.Host:
		return false
	case !t.Unreached && (carried || slices.Contains(later.traits.RestsOn, t.Module)):
		return true
	}
	return strings.Contains(saw, nounOf(thing)) && slices.ContainsFunc(t.Makes, func(name string) bool {
		named := isFile(thing) || mentions(saw, name) // a file's problem may name only its place
		return named && mentions(later.Uses, name)
	})
}

// Provides is Explains for a task that is left out, and has most often done its work in an earlier run. With byName,
// the later task must name something that it makes.
func (t Task) Provides(later Task, saw string, byName bool) bool {
	t.Unreached = byName || (t.traits.CarriesAll && !strings.Contains(saw, "cluster"))
	return t.Explains(later, saw)
}

// nounOf is what a problem says if it is about such a thing; "" if it may give only the name.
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

// argumentValues are the texts and numbers in the wanted arguments. With nil they are all, and the keys of maps too.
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

// OnAll marks the error of unreachable hosts that a task needs even if --limit leaves them out.
func OnAll(err error) error { return onAllError{err} }

// IsOnAll reports whether an error has that mark.
func IsOnAll(err error) bool { return errors.As(err, new(onAllError)) }

type onAllError struct{ error }

func (e onAllError) Unwrap() error { return e.error }

// Later marks the error of a read that an earlier task of the plan may mend. The plan leaves the read to the run.
func Later(err error) error { return laterError{err} }

// IsLater reports whether an error has that mark.
func IsLater(err error) bool { return errors.As(err, new(laterError)) }

type laterError struct{ error }

func (e laterError) Unwrap() error { return e.error }
