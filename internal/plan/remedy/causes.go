package remedy

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
)

// After a refusal, pxrun prints a remedy. Its first step is "Fix the cause", and the later steps are options to continue
// without a fix. This file builds the first step from two lists of problems, which both have the type Obstacle:
// Remedy.Obstacles must be fixed in any case, while an option could also get past those in Remedy.Fixes.

// Cause is one entry in the first step of a remedy. It stands for all problems with the same fix.
type Cause struct {
	Subject, Fix string
	// Note is set if no option gets past these problems.
	Note string
}

// Causes are the obstacles, and then the other problems.
func (r *Remedy) Causes() []Cause {
	required := ""
	if len(r.Offers()) > 0 {
		required = "The options below do not cover this problem."
	}
	return append(groupByFix(r.Obstacles, required), groupByFix(r.Fixes, "")...)
}

// groupByFix returns one cause for each group of problems with the same advice. All members of a group yield an equal
// Cause, and AppendNew keeps only the first.
func groupByFix(all []Obstacle, note string) (causes []Cause) {
	for _, o := range all {
		if isPlainError := o.Problem == "" && o.Fix == ""; isPlainError {
			causes = lists.AppendNew(causes, Cause{Subject: o.String(), Note: note})
			continue
		}
		group := lists.Filter(all, o.hasSameAdvice)
		causes = lists.AppendNew(causes, causeOfGroup(group, note))
	}
	return causes
}

func (o Obstacle) hasSameAdvice(other Obstacle) bool {
	if other.Fix != o.Fix || other.Risk != o.Risk {
		return false
	}
	// Without a fix, the advice is to read pxrun explain, which has one page for each check.
	return o.Fix != "" || checks.CheckOf(other.Problem) == checks.CheckOf(o.Problem)
}

func causeOfGroup(group []Obstacle, note string) Cause {
	const mostNames = 8
	var names []string
	for _, o := range group {
		names = lists.AppendNew(names, cmp.Or(o.Problem, o.Host, o.Saw))
	}
	first := group[0]
	explain := "pxrun explain " + first.Problem
	c := Cause{Subject: humanize.Few(names, mostNames), Fix: first.Fix, Note: note}
	if first.Risk != "" {
		c.Note = "Accepting this problem is not advised. " + first.Risk + " See: " + explain
	} else if first.Fix == "" {
		c.Fix = "see " + explain
	}
	return c
}

// HasFixOf reports whether the remedy shows the fix of a refusal, so that a report need not repeat it. r may be nil.
func (r *Remedy) HasFixOf(refusal *module.Refusal) bool {
	same := func(o Obstacle) bool { return o.Fix == refusal.Fix }
	return r != nil && slices.ContainsFunc(slices.Concat(r.Obstacles, r.Fixes), same)
}

func (c Cause) text() string {
	text := "- " + c.Subject
	if c.Fix != "" {
		text += "\n" + indent("  ", "fix: "+c.Fix)
	}
	if c.Note != "" {
		text += "\n  " + c.Note
	}
	return text
}
