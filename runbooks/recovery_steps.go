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
// and after they have started. This file gives each step its initial part. For example:
//
//	a command on a node    BeforeRestore  by default
//	a VM                   BeforeStart    required, because the VM must have been restored
//	a command on a node    AfterStart     by default, because it follows a guest and may need it running
//	a task inside the VM   AfterStart     required
//
// The file also lists the dependencies between the steps, by which recovery_parts.go then moves steps to other parts.

// initialParts returns the part of each step, which is the latest part of its tasks. A step is fixed if none of its tasks
// has got its part by default.
func (l *loader) initialParts(steps []engine.Step) (parts []traits.Part, fixed []bool) {
	parts = slices.Repeat([]traits.Part{traits.BeforeRestore}, len(steps))
	fixed = slices.Repeat([]bool{true}, len(steps))
	defaultPart := traits.BeforeRestore
	for i, step := range steps {
		for _, t := range tasksIn(step) {
			required, ok := l.requiredPart(t)
			if !ok {
				parts[i] = max(parts[i], defaultPart)
				fixed[i] = false
				continue
			}
			parts[i] = max(parts[i], required)
			if concernsGuest := required == traits.BeforeStart; concernsGuest {
				defaultPart = traits.AfterStart
			}
		}
	}
	return parts, fixed
}

// requiredPart returns the part in which a task must run, if there is one.
func (l *loader) requiredPart(t *engine.Task) (traits.Part, bool) {
	if l.mayRunInsideGuest(t) {
		return traits.AfterStart, true
	}
	ofModule := traits.Of(t.Module)
	if namesGuests := ofModule.GuestArgument != "" && l.argumentsOf[t].attribute(ofModule.GuestArgument) != nil; namesGuests {
		return traits.BeforeStart, true
	}
	if ofModule.Part == traits.ByPlace || ofModule.Part == traits.Late {
		return 0, false // these two values are not parts: they let the surrounding steps decide
	}
	return ofModule.Part, true
}

// mayRunInsideGuest reports whether a task's hosts or its delegate_to include a guest. Hosts that are unknown before the
// run are assumed to be nodes.
func (l *loader) mayRunInsideGuest(t *engine.Task) bool {
	hosts := hostsBeforeRun(t.Hosts)
	delegates := possibleDelegates(t, hosts) // those of all hosts, if hosts is nil
	return slices.ContainsFunc(slices.Concat(hosts, delegates), func(name string) bool {
		host, _ := l.site.Host(name)
		return host.Guest != nil
	})
}

// attribute returns the named attribute, or nil if it is not written in the task.
func (a *arguments) attribute(name string) *hcl.Attribute {
	content, _, _ := a.body.PartialContent(&hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: name}}})
	return content.Attributes[name]
}

// stepDependencies returns, for each step, the indexes of the steps that it needs. A step needs those whose results it
// uses. A step that declares the resource pool "prod/web" also needs the earlier step that declares "prod".
func stepDependencies(steps []engine.Step) [][]int {
	dependencies := make([][]int, len(steps))
	stepOfTask, stepOfPool := map[string]int{}, map[string]int{}
	for i, step := range steps {
		for _, t := range tasksIn(step) {
			stepOfTask[t.Path] = i
			if pool := poolOf(t); pool != "" {
				stepOfPool[pool] = i
				if stepOfParent, ok := stepOfPool[path.Dir(pool)]; ok {
					dependencies[i] = append(dependencies[i], stepOfParent)
				}
			}
			for _, used := range resultsUsedByAnyItem(t) {
				dependencies[i] = append(dependencies[i], stepOfTask[used.Path])
			}
		}
	}
	return dependencies
}

func resultsUsedByAnyItem(t *engine.Task) []engine.Ref {
	if t.Refers == nil {
		return nil
	}
	return t.Refers(nil)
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
