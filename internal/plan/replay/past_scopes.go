package replay

import (
	"slices"
	"strings"
)

// This file answers questions such as "was this call made inside the step deploy?", so that a resume knows which calls belong
// together. Each call records its scope: the Lua step, parallel item or called runbook that made it, or "" at the top level.
// A step's journal entry has the enclosing scope as its Value. Other scopes are paths: "deploy/#2" is item 2 of a parallel in "deploy".

// outerScopes lists a scope and those around it, the innermost first.
func (p *past) outerScopes(scope string) []string {
	all := []string{scope}
	for scope != "" && len(all) <= maxDepth {
		if step, isStep := p.steps[scope]; isStep {
			scope = step.Value
		} else {
			scope = scope[:max(strings.LastIndex(scope, "/"), 0)]
		}
		all = append(all, scope)
	}
	return all
}

// maxDepth ends the search in a journal whose steps contain each other.
const maxDepth = 500

func (p *past) isInside(scope, outer string) bool {
	return slices.Contains(p.outerScopes(scope), outer)
}

// isInStepOf reports whether scope lies within the innermost step around other. That is always so if other is in no step.
func (p *past) isInStepOf(scope, other string) bool { return p.isInside(scope, p.stepAround(other)) }

// stepsAround lists the steps that a scope is in, the innermost first.
func (p *past) stepsAround(scope string) []string {
	return slices.DeleteFunc(p.outerScopes(scope), func(name string) bool { return p.steps[name].Kind != StepBegun })
}

// stepAround is the innermost step that a scope is in, or "".
func (p *past) stepAround(scope string) string {
	if steps := p.stepsAround(scope); len(steps) > 0 {
		return steps[0]
	}
	return ""
}

// itemAround is the item of a parallel that a scope is in, or "".
func (p *past) itemAround(scope string) string {
	for _, outer := range p.outerScopes(scope) {
		lastPart := outer[strings.LastIndex(outer, "/")+1:]
		if p.steps[outer].Kind != StepBegun && strings.HasPrefix(lastPart, "#") {
			return outer
		}
	}
	return ""
}

// restartsWith reports whether scope starts over when the scope restarted does. This holds for that scope itself, its
// parallel items and the runbooks that it has called, but not for a nested step, which has its own record.
func (p *past) restartsWith(scope, restarted string) bool {
	for _, outer := range p.outerScopes(scope) {
		if outer == restarted {
			return true
		}
		if p.steps[outer].Kind == StepBegun {
			return false
		}
	}
	return false
}
