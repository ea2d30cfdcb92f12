package runbooks

import (
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// partNames are the names of the parts, from traits.BeforeRestore on.
var partNames = []string{"frame", "guests", "rest"}

// inParts sorts the steps of a site into the parts of a recovery (ADR 92). Within a part they keep their order.
func (l *loader) inParts(steps []engine.Step) map[traits.Part][]engine.Step {
	parts, fixed := make([]traits.Part, len(steps)), make([]bool, len(steps))
	uses, stepOf, usual := make([][]int, len(steps)), map[string]int{}, traits.BeforeRestore
	for i, step := range steps {
		parts[i], fixed[i] = traits.BeforeRestore, true
		for _, t := range tasksIn(step) {
			part, sure := l.partOf(t)
			if !sure {
				part = usual
			} else if part == traits.BeforeStart {
				usual = traits.AfterStart // a command after a guest may need it
			}
			parts[i], fixed[i], stepOf[t.Path] = max(parts[i], part), fixed[i] && sure, i
			if t.Refers == nil {
				continue
			}
			for _, ref := range t.Refers(nil) {
				uses[i] = append(uses[i], stepOf[ref.Path])
			}
		}
	}
	for i := range slices.Backward(steps) { // a step takes along what it refers to, if that can move
		for _, used := range uses[i] {
			if !fixed[used] {
				parts[used] = min(parts[used], parts[i])
			}
		}
	}
	sorted := map[traits.Part][]engine.Step{}
	for i, step := range steps {
		for _, used := range uses[i] {
			parts[i] = max(parts[i], parts[used])
		}
		sorted[parts[i]] = append(sorted[parts[i]], step)
	}
	return sorted
}

func (l *loader) partOf(t *engine.Task) (part traits.Part, fixed bool) {
	hosts := []string{t.DelegateTo}
	if t.Hosts != nil {
		own, _, _ := t.Hosts(engine.Scope{}) // hosts that only a run knows are taken for nodes
		hosts = append(hosts, own...)
	}
	if slices.ContainsFunc(hosts, func(name string) bool { h, _ := l.site.Host(name); return h.Guest != nil }) {
		return traits.AfterStart, true
	}
	declared := traits.Of(t.Module)
	if declared.GuestArgument != "" && l.argumentsOf[t].has(declared.GuestArgument) {
		return traits.BeforeStart, true
	}
	return declared.Part, declared.Part != traits.ByPlace
}

func tasksIn(steps ...engine.Step) (all []*engine.Task) {
	for _, step := range steps {
		switch s := step.(type) {
		case *engine.Task:
			all = append(all, s)
		case *engine.Parallel:
			all = append(all, tasksIn(s.Steps...)...)
		case *engine.Rolling:
			all = append(all, tasksIn(s.Steps...)...)
		}
	}
	return all
}

// has reports whether one of the attributes is written in the task.
func (a *arguments) has(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		content, _, _ := a.body.PartialContent(&hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: name}}})
		return content.Attributes[name] != nil
	})
}
