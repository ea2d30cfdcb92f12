package generator

import (
	"regexp"
	"slices"
)

var claimant = regexp.MustCompile(`task site/(?:\w+/)*(\w+)\S* \(\S+\) requires`)

// Contradicts reports whether a refusal names two tasks that may declare different values for one path. They are a file
// task and a line task with no unconditional command between them, or one task that several hosts delegate.
func (p *Program) Contradicts(refusal string) bool {
	named := claimant.FindAllStringSubmatch(refusal, 2)
	if len(named) < 2 {
		return false
	}
	first, second := p.Task(named[0][1]), p.Task(named[1][1])
	if first == second {
		return first.Delegate != ""
	}
	between := p.Tasks[slices.Index(p.Tasks, first):slices.Index(p.Tasks, second)]
	separates := func(t *Task) bool { return t.Kind == Command && !t.isConditional() && p.selects(t) }
	return first.Kind.Module() != second.Kind.Module() && !slices.ContainsFunc(between, separates)
}
