// Package depends determines whether a problem in a plan may be caused by an earlier task that could not be planned.
// Such a task has no changes, so its arguments must show what it would have created. The answer only decides which
// problems are shown first: a plan with any problem is never applied.
//
// For example, the task for the storage "fast" is refused, and a later task reports that its VM's storage "fast" does
// not exist. Task.Explains recognises the second problem as a consequence of the first.
package depends

import (
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/traits"
)

// Task is a task, or one of its items, that could not be planned or is excluded from the run.
type Task struct {
	Module string
	// Host is "" for a task that works on a whole cluster.
	Host string
	// Makes are the names of the objects that the task would create. Uses has one line for each value in its arguments.
	Makes []string
	Uses  string
	// Unreached means that the task failed only because of an unreachable host that it can do without. Its objects from
	// earlier runs still exist, so Explains does not count it as a failed prerequisite.
	Unreached bool

	moduleTraits traits.Traits // what the module declares, such as the kind of object that it creates
}

// Explains reports whether the failure of t may have caused a later task's problem, whose text is saw. Either t is a prerequisite
// of the later task, or the problem is about an object that t creates. Tasks for different hosts never explain each other.
func (t Task) Explains(later Task, saw string) bool {
	if t.isOnOtherHostThan(later) {
		return false
	}
	return (!t.Unreached && t.isPrerequisiteOf(later)) || t.makesMissingObject(later, saw)
}

func (t Task) isOnOtherHostThan(later Task) bool {
	return t.Host != "" && later.Host != "" && t.Host != later.Host
}

// makesMissingObject reports whether both the later task's arguments and its problem name an object that t creates.
func (t Task) makesMissingObject(later Task, saw string) bool {
	kind := t.moduleTraits.Makes.Thing
	if !strings.Contains(saw, keywordsOf(kind)) {
		return false
	}
	for _, name := range t.Makes {
		inProblem := isFile(kind) || mentions(saw, name) // a file's problem may name only its directory or storage
		if inProblem && mentions(later.Uses, name) {
			return true
		}
	}
	return false
}

// isPrerequisiteOf reports whether a later task needs t's module, whatever their arguments. Either all tasks for a
// whole cluster need that module (CreatesCluster), or the later task's module lists it (DependsOn).
func (t Task) isPrerequisiteOf(later Task) bool {
	worksOnCluster := later.Host == ""
	return (t.moduleTraits.CreatesCluster && worksOnCluster) || slices.Contains(later.moduleTraits.DependsOn, t.Module)
}

// ExclusionExplains is like Explains for a task t that a flag such as --only excludes from the run. With byName, it is not
// enough that t is a prerequisite: the later task must name an object that t creates.
func (t Task) ExclusionExplains(later Task, saw string, byName bool) bool {
	if t.isOnOtherHostThan(later) {
		return false
	}
	// A module that all cluster tasks need must not be blamed for every problem, but only for those about the cluster.
	needsName := byName || (t.moduleTraits.CreatesCluster && !strings.Contains(saw, "cluster"))
	return (!needsName && t.isPrerequisiteOf(later)) || t.makesMissingObject(later, saw)
}

// keywordsOf returns the words that appear in any problem about this kind of object, or "" if a problem may give only the
// object's name.
func keywordsOf(thing traits.Thing) string {
	switch thing {
	case traits.Path, traits.Volume, traits.Guest:
		return ""
	case traits.PCIMapping, traits.USBMapping, traits.DirMapping:
		return "mapping"
	case traits.Members:
		return "not a node" // as in "pve4 is not a node of the cluster"
	default:
		return string(thing)
	}
}

// isFile reports whether the names of a thing are paths or URLs.
func isFile(thing traits.Thing) bool { return thing == traits.Path || thing == traits.Volume }

// mentions reports whether a text has a name, and not only as a part of a longer one.
func mentions(text, name string) bool {
	return strings.Contains(text, name) &&
		regexp.MustCompile(`(^|[^\w.-])`+regexp.QuoteMeta(name)+`\.?($|[^\w.-])`).MatchString(text)
}
