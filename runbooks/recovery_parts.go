package runbooks

import (
	"cmp"
	"path"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// partNames names the three phases in which the recovery of a lost cluster applies the site's runbook: before the
// guests are restored, before they start, and after they have started. The order is that of traits.Part.
var partNames = []string{"frame", "guests", "rest"}

// splitIntoRecoveryParts assigns each step to a phase (ADR 92). Within a phase the steps keep their order, except that
// network steps move forward. uses[i] lists the steps that step i depends on.
func (l *loader) splitIntoRecoveryParts(steps []engine.Step) map[traits.Part][]engine.Step {
	parts, fixed := make([]traits.Part, len(steps)), make([]bool, len(steps))
	uses, stepOf, usual := make([][]int, len(steps)), map[string]int{}, traits.BeforeRestore
	pools := map[string]int{}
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
			if pool := poolOf(t); pool != "" {
				pools[pool] = i
				if parent, nested := pools[path.Dir(pool)]; nested { // the parent pool may have to wait for its guests
					uses[i] = append(uses[i], parent)
				}
			}
			if t.Refers == nil {
				continue
			}
			for _, ref := range t.Refers(nil) {
				uses[i] = append(uses[i], stepOf[ref.Path])
			}
		}
	}
	for i := range slices.Backward(steps) { // move a step's movable dependencies forward to its phase
		for _, used := range uses[i] {
			if !fixed[used] {
				parts[used] = min(parts[used], parts[i])
			}
		}
	}
	postponeLateSteps(steps, parts, uses)
	sorted := map[traits.Part][]engine.Step{}
	for _, i := range networkFirst(steps, uses) {
		for _, used := range uses[i] {
			parts[i] = max(parts[i], parts[used])
		}
		sorted[parts[i]] = append(sorted[parts[i]], steps[i])
	}
	return sorted
}

// poolOf is the resource pool that a task declares, if that is known without a run.
func poolOf(t *engine.Task) (pool string) {
	if traits.Of(t.Module).Makes.Thing != traits.Pool || t.Items != nil || t.KnownArgs == nil {
		return ""
	}
	if args, ok := t.KnownArgs(engine.Scope{}).(interface{ Members(string) (string, []int) }); ok {
		pool, _ = args.Members(cmp.Or(t.Label, t.Name))
	}
	return pool
}

// postponeLateSteps moves steps with the trait Late behind the start of the guests, because they may need a guest, such
// as a directory or metric server. It works backwards, and stops where an earlier phase may need such a step.
func postponeLateSteps(steps []engine.Step, parts []traits.Part, uses [][]int) {
	needed := map[int]bool{}
	for i, step := range slices.Backward(steps) {
		late := !hasTrait(step, func(t traits.Traits) bool { return t.Part != traits.Late })
		needsAny := hasTrait(step, func(t traits.Traits) bool { return t.NeedsAny || t.Effects&traits.Opaque != 0 })
		switch {
		case parts[i] == traits.AfterStart:
		case needsAny, late && needed[i]:
			return
		case late:
			parts[i] = traits.AfterStart
		default:
			for _, used := range uses[i] {
				needed[used] = true
			}
		}
	}
}

// networkFirst returns the step indexes with the network steps ahead of the steps that need the network. A site written
// for a running cluster may have them anywhere. A step never overtakes its dependencies or another network step.
func networkFirst(steps []engine.Step, uses [][]int) []int {
	var front, back []int
	stuck := false
	for i, step := range steps {
		makes := !hasTrait(step, func(t traits.Traits) bool { return !t.MakesNetwork })
		needs := hasTrait(step, func(t traits.Traits) bool { return t.NeedsNetwork })
		if makes && slices.ContainsFunc(uses[i], func(used int) bool { return slices.Contains(back, used) }) {
			stuck = true
		}
		switch {
		case makes && !stuck, len(back) == 0 && !needs:
			front = append(front, i)
		default:
			back = append(back, i)
		}
	}
	return append(front, back...)
}

func hasTrait(step engine.Step, is func(traits.Traits) bool) bool {
	return slices.ContainsFunc(tasksIn(step), func(t *engine.Task) bool { return is(traits.Of(t.Module)) })
}

// partOf returns the phase of a task, and whether the task must stay in that phase.
func (l *loader) partOf(t *engine.Task) (part traits.Part, fixed bool) {
	hosts := possibleDelegates(t, nil)
	if t.Hosts != nil {
		own, _, _ := t.Hosts(engine.Scope{}) // hosts that are unknown before the run are assumed to be nodes
		hosts = slices.Concat(own, possibleDelegates(t, own))
	}
	if slices.ContainsFunc(hosts, func(name string) bool { h, _ := l.site.Host(name); return h.Guest != nil }) {
		return traits.AfterStart, true
	}
	declared := traits.Of(t.Module)
	if declared.GuestArgument != "" && l.argumentsOf[t].has(declared.GuestArgument) {
		return traits.BeforeStart, true
	}
	return declared.Part, declared.Part != traits.ByPlace && declared.Part != traits.Late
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
