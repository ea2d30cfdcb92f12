package runbooks

import (
	"cmp"
	"path"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// The recovery of a lost cluster applies the site's ordinary setup runbook, but cannot run it in one piece. For
// example, storages must exist before the guests are restored, while a task inside a guest must wait until the guest
// runs. This file sorts the runbook's steps into phases (traits.Part), using the traits that each module declares (ADR
// 92).

// partNames names the three phases in which the recovery of a lost cluster applies the site's runbook: before the
// guests are restored, before they start, and after they have started. The order is that of traits.Part.
var partNames = []string{"frame", "guests", "rest"}

// splitIntoRecoveryParts assigns each step to a phase. Within a phase the steps keep their order, except that
// network steps move forward.
func (l *loader) splitIntoRecoveryParts(steps []engine.Step) map[traits.Part][]engine.Step {
	parts, fixed := l.initialParts(steps)
	dependencies := stepDependencies(steps)
	for i := range slices.Backward(steps) { // move a step's movable dependencies forward to its phase
		for _, used := range dependencies[i] {
			if !fixed[used] {
				parts[used] = min(parts[used], parts[i])
			}
		}
	}
	postponeLateSteps(steps, parts, dependencies)
	sorted := map[traits.Part][]engine.Step{}
	for _, i := range networkFirst(steps, dependencies) {
		for _, used := range dependencies[i] { // a step waits for the dependencies that could not move
			parts[i] = max(parts[i], parts[used])
		}
		sorted[parts[i]] = append(sorted[parts[i]], steps[i])
	}
	return sorted
}

// initialParts returns, for each step, the latest phase of its tasks, and whether all of them require their phase.
func (l *loader) initialParts(steps []engine.Step) (parts []traits.Part, fixed []bool) {
	parts = slices.Repeat([]traits.Part{traits.BeforeRestore}, len(steps))
	fixed = slices.Repeat([]bool{true}, len(steps))
	defaultPart := traits.BeforeRestore
	for i, step := range steps {
		for _, t := range tasksIn(step) {
			part, required := l.partOf(t)
			if !required {
				part = defaultPart
				fixed[i] = false
			} else if part == traits.BeforeStart {
				defaultPart = traits.AfterStart // a command that follows a guest's task may need that guest
			}
			parts[i] = max(parts[i], part)
		}
	}
	return parts, fixed
}

// stepDependencies returns, for each step, the indexes of the steps whose results or resource pools it needs.
func stepDependencies(steps []engine.Step) [][]int {
	dependencies := make([][]int, len(steps))
	stepOfTask, stepOfPool := map[string]int{}, map[string]int{}
	for i, step := range steps {
		for _, t := range tasksIn(step) {
			stepOfTask[t.Path] = i
			if pool := poolOf(t); pool != "" {
				stepOfPool[pool] = i
				if parent, nested := stepOfPool[path.Dir(pool)]; nested { // the parent pool may have to wait for its guests
					dependencies[i] = append(dependencies[i], parent)
				}
			}
			if t.Refers == nil {
				continue
			}
			for _, ref := range t.Refers(nil) {
				dependencies[i] = append(dependencies[i], stepOfTask[ref.Path])
			}
		}
	}
	return dependencies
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
func postponeLateSteps(steps []engine.Step, parts []traits.Part, dependencies [][]int) {
	needed := map[int]bool{} // the dependencies of the steps that stay in an early phase
	for i, step := range slices.Backward(steps) {
		allLate := allHaveTrait(step, func(t traits.Traits) bool { return t.Part == traits.Late })
		mayNeedAnything := hasTrait(step, func(t traits.Traits) bool { return t.NeedsAny || t.Effects&traits.Opaque != 0 })
		switch {
		case parts[i] == traits.AfterStart: // already in the last phase
		case mayNeedAnything, allLate && needed[i]:
			return
		case allLate:
			parts[i] = traits.AfterStart
		default:
			for _, used := range dependencies[i] {
				needed[used] = true
			}
		}
	}
}

// networkFirst returns the step indexes with the network steps ahead of the steps that need the network. A site written
// for a running cluster may have them anywhere. A step never overtakes its dependencies or another network step.
func networkFirst(steps []engine.Step, dependencies [][]int) []int {
	var front, back []int
	stuck := false // a network step could not move, so later ones must not either
	for i, step := range steps {
		makes := allHaveTrait(step, func(t traits.Traits) bool { return t.MakesNetwork })
		needs := hasTrait(step, func(t traits.Traits) bool { return t.NeedsNetwork })
		if makes && slices.ContainsFunc(dependencies[i], func(used int) bool { return slices.Contains(back, used) }) {
			stuck = true
		}
		beforeFirstNeed := len(back) == 0 && !needs // such steps keep their place
		switch {
		case makes && !stuck, beforeFirstNeed:
			front = append(front, i)
		default:
			back = append(back, i)
		}
	}
	return append(front, back...)
}

func allHaveTrait(step engine.Step, is func(traits.Traits) bool) bool {
	return !hasTrait(step, func(t traits.Traits) bool { return !is(t) })
}

// hasTrait reports whether any task of the step has the trait.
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
	isGuest := func(name string) bool {
		h, _ := l.site.Host(name)
		return h.Guest != nil
	}
	if slices.ContainsFunc(hosts, isGuest) {
		return traits.AfterStart, true
	}
	declared := traits.Of(t.Module)
	if declared.GuestArgument != "" && l.argumentsOf[t].has(declared.GuestArgument) {
		return traits.BeforeStart, true // the task names guests, which must have been restored
	}
	dependsOnOtherSteps := declared.Part == traits.ByPlace || declared.Part == traits.Late
	return declared.Part, !dependsOnOtherSteps
}

// has reports whether one of the attributes is written in the task.
func (a *arguments) has(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		content, _, _ := a.body.PartialContent(&hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: name}}})
		return content.Attributes[name] != nil
	})
}
