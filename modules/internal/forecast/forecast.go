// Package forecast tells a task what the earlier tasks of its plan will have done. Readers ask for an Effect, or for a
// typed value that a change carries as its Intent. Module names and the texts of a plan stay inside this package.
package forecast

import (
	"iter"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// Earlier are the tasks before one. It is empty while a plan is applied.
type Earlier struct {
	planned  []module.Planned
	deferred []string
	awaited  Effect   // the effects of the deferred modules
	hosts    []string // nil for all
}

// Of returns the tasks before that of a target.
func Of(t module.Target) Earlier {
	s := t.Situation()
	return Earlier{planned: t.Planned(), deferred: s.Deferred, awaited: s.DeferredEffects}
}

// Beside returns the earlier tasks of the same parallel block, whose changes may come before or after a task's own.
func Beside(t module.Target) Earlier { return Earlier{planned: t.Situation().Beside} }

// Work returns what the tasks of a rolling block do on a host.
func Work(h module.RollHost) Earlier { return Earlier{planned: h.Work} }

// Own returns a task's own changes as later tasks will see them.
func Own(effects Effect, changes ...module.Change) (e Earlier) {
	for _, c := range changes {
		e.planned = append(e.planned, traits.Planned("", effects, c))
	}
	return e
}

// After returns a target for which further changes count as earlier ones.
func After(t module.Target, more Earlier) module.Target {
	return ahead{t, slices.Concat(t.Planned(), more.planned)}
}

type ahead struct {
	module.Target
	planned []module.Planned
}

func (a ahead) Planned() []module.Planned { return a.planned }

// Memory bypasses the cache, whose indexes are those of the real plan.
func (a ahead) Memory() module.Memory { return uncached{a.Target.Memory()} }

type uncached struct{ module.Memory }

func (uncached) Remember(_ string, _ module.Lifetime, read func() (any, error)) (any, error) {
	return read()
}

// On keeps the changes of some hosts. A deferred task counts for all hosts.
func (e Earlier) On(hosts ...string) Earlier {
	e.hosts = hosts
	return e
}

// From leaves out the first n changes of the plan.
func (e Earlier) From(n int) Earlier {
	e.planned = e.planned[min(n, len(e.planned)):]
	return e
}

// All yields the changes in their order.
func (e Earlier) All() iter.Seq[Change] {
	return func(yield func(Change) bool) {
		for i := range e.planned {
			p := &e.planned[i]
			if (e.hosts == nil || slices.Contains(e.hosts, p.Host)) &&
				!yield(Change{p.ID, p.Host, p.Predicted, p.Code, p.Action, p.Imperative, p.CacheOnly, p}) {
				return
			}
		}
	}
}

// Find returns the first change that matches.
func (e Earlier) Find(matches func(Change) bool) (Change, bool) {
	for c := range e.All() {
		if matches(c) {
			return c, true
		}
	}
	return Change{}, false
}

// Some reports whether a change matches.
func (e Earlier) Some(matches func(Change) bool) bool {
	_, found := e.Find(matches)
	return found
}

// First returns the first change.
func (e Earlier) First() (Change, bool) { return e.Find(func(Change) bool { return true }) }

// Any reports whether there is a change.
func (e Earlier) Any() bool { return e.Some(func(Change) bool { return true }) }

// Changes reports whether there is a change with an ID.
func (e Earlier) Changes(id string) bool { return e.Some(func(c Change) bool { return c.ID == id }) }

// Will reports whether a change has one of the effects.
func (e Earlier) Will(effects Effect) bool {
	return e.Some(func(c Change) bool { return c.Does(effects) })
}

// Awaits reports whether a deferred task, whose changes are not known yet, may have one of the effects.
func (e Earlier) Awaits(effects Effect) bool { return e.awaited&effects != 0 }

// AwaitsKind reports whether a deferred task declares an object of a kind, such as "pool".
func (e Earlier) AwaitsKind(kind string) bool { return slices.Contains(e.deferred, kind) }

// May is Will or Awaits.
func (e Earlier) May(effects Effect) bool { return e.Awaits(effects) || e.Will(effects) }

// MayBring is the reason for a forecast if what a task lacks may come with one of the effects, or with an opaque task.
// It is "" if nothing can bring it: then the task is refused in the plan. Files and CallsAPI count only for deferred
// tasks: a planned change has a path, which must bring one of the needs.
func (e Earlier) MayBring(effects Effect, what string, needs ...Need) string {
	pathless := (effects | Opaque) &^ (Files | CallsAPI)
	brings := func(c Change) bool { return c.Does(pathless) || slices.ContainsFunc(needs, c.Brings) }
	if c, found := e.Find(brings); found {
		return "an earlier task may create " + what + ": " + c.String()
	}
	if e.Awaits(effects | Opaque) {
		return "an earlier task that cannot be planned yet may create " + what
	}
	return ""
}

// MayAdd is MayBring for an object of the cluster, whose planned changes a reader knows by their values. Only a
// deferred task with one of the effects, an opaque task, or the change of a path may add one unseen.
func (e Earlier) MayAdd(deferred Effect, what string, need Need) string {
	if e.Awaits(deferred) {
		return "an earlier task that cannot be planned yet may create " + what
	}
	return e.MayBring(CallsAPI, what, need)
}

// Change is a change of an earlier task. Its ID is only for comparing: values say what it does.
type Change struct {
	ID, Host, Predicted, Code string
	Action                    module.Action
	Imperative, CacheOnly     bool
	planned                   *module.Planned
}

// Does reports whether the change has one of the effects.
func (c Change) Does(effects Effect) bool {
	ofModule := c.planned.Effects
	if ofModule&effects&Devices != 0 && c.Path().File != "" && !c.Brings(Need{Thing: traits.Device}) {
		ofModule &^= Devices // a line may name a driver, but not in this file
	}
	return ofModule&effects != 0 || slices.ContainsFunc(valuesOf(c.planned.Intent), func(v any) bool {
		own, _ := v.(Effect)
		return own&effects != 0
	})
}

// String quotes the change for a message.
func (c Change) String() string { return c.planned.Summary }

// ForLua is the change as the plan function of a Lua module gets it.
func (c Change) ForLua() map[string]any {
	return map[string]any{"module": c.planned.Module, "host": c.Host, "summary": c.String(), "action": string(c.Action)}
}

// Several is the Intent of a change that carries several.
type Several []any

// Add lets a change carry a value or an Effect, beside what its Intent holds.
func Add(c *module.Change, value any) { c.Intent = append(Several{value}, valuesOf(c.Intent)...) }

func valuesOf(intent any) Several {
	if all, several := intent.(Several); several {
		return all
	}
	return Several{intent}
}

// Value returns the value of a type that a change carries.
func Value[V any](c Change) (v V, ok bool) {
	return valueIn[V](c.planned.Intent)
}

// Carried is Value for a task's own change.
func Carried[V any](c module.Change) (v V, ok bool) { return valueIn[V](c.Intent) }

func valueIn[V any](intent any) (v V, ok bool) {
	for _, value := range valuesOf(intent) {
		if v, ok = value.(V); ok {
			break
		}
	}
	return v, ok
}

// Each yields the changes that carry a value of a type, with that value.
func Each[V any](e Earlier) iter.Seq2[Change, V] {
	return func(yield func(Change, V) bool) {
		for c := range e.All() {
			if v, ok := Value[V](c); ok && !yield(c, v) {
				return
			}
		}
	}
}

// Last returns the last value of a type that a change carries.
func Last[V any](e Earlier) (last V, found bool) {
	for _, v := range Each[V](e) {
		last, found = v, true
	}
	return last, found
}
