package runbooks

import (
	"cmp"
	"path"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// The recovery of a lost cluster runs the site's runbook in three parts: before the guests are restored, before they start,
// and after they have started. This file finds what recovery_parts.go needs to sort the steps: the part that each step
// asks for, and the steps that it depends on.
//
// A task inside a guest requires AfterStart, and a task that names guests requires BeforeStart. Otherwise its module
// declares the part. Two declarations fix none: ByPlace follows the task's place in the runbook, and Late, for objects that
// guests do not need, starts out the same but may be postponed by recovery_parts.go.

// initialParts returns, for each step, the latest part of its tasks, and whether all of them require their part.
func (l *loader) initialParts(steps []engine.Step) (parts []traits.Part, fixed []bool) {
	parts = slices.Repeat([]traits.Part{traits.BeforeRestore}, len(steps))
	fixed = slices.Repeat([]bool{true}, len(steps))
	defaultPart := traits.BeforeRestore
	for i, step := range steps {
		for _, t := range tasksIn(step) {
			part, isFixed := l.partOf(t)
			if !isFixed {
				part = defaultPart
				fixed[i] = false
			} else if part == traits.BeforeStart {
				defaultPart = traits.AfterStart // this task declares a guest, which later commands may need running
			}
			parts[i] = max(parts[i], part)
		}
	}
	return parts, fixed
}

// partOf returns the part of a task, and whether the task must stay in that part.
func (l *loader) partOf(t *engine.Task) (part traits.Part, fixed bool) {
	hosts := possibleDelegates(t, nil) // those of any host, unless the task names its hosts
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
			var anyItem *engine.Item
			for _, ref := range t.Refers(anyItem) {
				dependencies[i] = append(dependencies[i], stepOfTask[ref.Path])
			}
		}
	}
	return dependencies
}

// poolDeclaration is implemented by the arguments of the pool module.
type poolDeclaration interface {
	Members(taskLabel string) (pool string, guestIDs []int)
}

// poolOf is the resource pool that a task declares, if that is known without a run.
func poolOf(t *engine.Task) (pool string) {
	if traits.Of(t.Module).Makes.Thing != traits.Pool || t.Items != nil || t.KnownArgs == nil {
		return ""
	}
	if args, ok := t.KnownArgs(engine.Scope{}).(poolDeclaration); ok {
		pool, _ = args.Members(cmp.Or(t.Label, t.Name))
	}
	return pool
}
