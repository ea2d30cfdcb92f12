package reconcile

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/claim"
	"github.com/pxrun/pxrun/internal/pve/object"
)

// Alike reports whether two values of a field of unknown type may mean the same. It is a claim.Object.Same.
func Alike(_, a, b string) bool {
	return object.Field{}.Same(a, b) || object.Field{}.Same(b, a) || object.Field{Set: true}.Same(a, b)
}

func (p *Planner[A]) owned(s *Session, key string) claim.Object {
	o := module.Claim(s.Target, p.path(s.Node)+"/"+key, p.Noun+" "+key)
	o.Same = func(field, a, b string) bool {
		return len(p.diff(object.Values{field: a}, object.Values{field: b})) == 0
	}
	return o
}

// claim says that the task manages the declared fields of an object.
func (p *Planner[A]) claim(s *Session, want object.Object) {
	o := p.owned(s, want.Key)
	if p.Claim != nil {
		o = p.Claim(s.Target, o, want)
	}
	if want.Absent {
		o.Ensure("absent")
		return
	}
	o.Ensure("present")
	o.SetAll(want.Values)
}

// naturalKeys lets the plan find out whether a step makes a twin.
func (p *Planner[A]) naturalKeys(ctx context.Context, s *Session, step Step) error {
	if p.Natural == nil || step.Want.Absent || s.Target.Performing() {
		return nil
	}
	all, err := s.List(ctx, p.Collection)
	if err != nil {
		return err
	}
	var existing []claim.Thing
	for _, key := range slices.Sorted(maps.Keys(all)) {
		have, err := s.complete(ctx, p.Collection, key, all[key])
		if err != nil {
			return err
		}
		o := p.owned(s, key)
		existing = append(existing, claim.Thing{ID: o.ID, Name: o.Name, Keys: p.Natural(have)})
	}
	then := object.Values{}
	maps.Copy(then, step.Have)
	maps.Copy(then, step.Want.Values)
	p.owned(s, step.Want.Key).Keys(p.Name, p.Natural(then), func() []claim.Thing { return existing })
	return nil
}

// KeyOf makes Kind.Natural of fields that together are one natural key. Their values count as sets of words, in any
// case. An object with none of them has no key.
func KeyOf(what string, fields ...string) func(object.Values) []claim.Key {
	return func(values object.Values) []claim.Key {
		var parts []string
		for _, name := range fields {
			words := object.Field{}.Elements(strings.ToLower(values[name]))
			for _, word := range slices.Sorted(slices.Values(words)) {
				parts = append(parts, name+"="+word)
			}
		}
		if parts == nil {
			return nil
		}
		return []claim.Key{{What: what, Value: strings.Join(parts, " ")}}
	}
}
