package report

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
)

// checkedAgain describes a task that has nothing to do now, and that the run decides.
const checkedAgain = "checked again in the run"

// shortCondition is the width up to which a condition is not wrapped.
const shortCondition = 40

// plannedChange is a change with the condition on which the run makes it. A certain change has no condition.
type plannedChange struct {
	module.Change
	condition string
}

// countConditional counts the changes that have a condition, among those of countExpected.
func countConditional(changes []plannedChange) (n int) {
	for _, c := range changes {
		if c.condition != "" && !unexpected(c.Change) {
			n++
		}
	}
	return n
}

// withCondition appends a condition, if there is one, to an entry of a plan's summary.
func withCondition(text, condition string) string {
	if condition == "" {
		return text
	}
	return text + ", " + unbroken(condition)
}

// unbroken keeps a short condition on one line.
func unbroken(condition string) string {
	if textWidth(condition) > shortCondition {
		return condition
	}
	return strings.ReplaceAll(condition, " ", hard)
}

// conditionMark is the mark of a conditional change; "" for a certain one.
func (v *planView) conditionMark(c plannedChange) string {
	switch {
	case c.condition == "":
		return ""
	case v.short || v.folded:
		return "(" + briefCondition(c.condition) + ")"
	}
	return "(" + c.condition + ")"
}

// writeChange writes the text of a change beside a label, and returns the indent at which it continues. The condition
// stands on the same line if it fits there.
func (v *planView) writeChange(label string, c plannedChange) (indent string) {
	text, mark := v.changeText(c.Change), v.conditionMark(c)
	if mark == "" {
		return v.hanging(label, plain, text)
	}
	fits := v.Width <= 0 || textWidth(label+text+"  "+mark) <= v.Width
	if fits && !strings.Contains(text, "\n") {
		v.line("%s  %s", v.beside(label, plain, text)[0], v.paint(caution, mark))
		return pad("", textWidth(label))
	}
	indent = v.hanging(label, plain, text)
	v.lines(v.beside(indent, caution, mark))
	return indent
}

// hasUnknownArguments reports whether the changes of a task are only an example of what it may do. The engine then lets the
// approval cover anything, also what cannot be undone. A plan that was saved no longer knows this.
func hasUnknownArguments(t engine.TaskPlan) bool {
	unshown := []module.Change{{Action: module.Delete}, {Risk: module.RiskDestructive}, {Final: "anything"}}
	return slices.ContainsFunc(t.Hosts, func(h engine.HostPlan) bool { return h.Condition != "" && h.Covers(unshown) })
}

// hasOnlyChecks reports whether a task has nothing to do now, and is checked again in the run on at least one host.
func hasOnlyChecks(t engine.TaskPlan) bool {
	return isIdle(t) && slices.ContainsFunc(t.Hosts, isCheckedAgain)
}

// isIdle reports whether a task has no changes, no errors and nothing that is planned later.
func isIdle(t engine.TaskPlan) bool {
	busy := func(h engine.HostPlan) bool { return len(h.Changes) > 0 || h.Deferred != "" || h.Error != "" }
	return t.Deferred == "" && !slices.ContainsFunc(t.Hosts, busy)
}

func isCheckedAgain(h engine.HostPlan) bool {
	return h.Condition != "" && len(h.Changes) == 0 && h.Deferred+h.Error == ""
}

// hostsByCondition groups the hosts on which a task is checked again.
func hostsByCondition(t engine.TaskPlan) (checks folded[string]) {
	for _, h := range t.Hosts {
		if isCheckedAgain(h) {
			checks.add(cleanCondition(h.Condition), h.Host)
		}
	}
	return checks
}

// sharedCheck is the condition on which all hosts of a task are checked again; "" if they differ.
func sharedCheck(t engine.TaskPlan) string {
	differs := func(h engine.HostPlan) bool { return !isCheckedAgain(h) || h.Condition != t.Hosts[0].Condition }
	if len(t.Hosts) == 0 || slices.ContainsFunc(t.Hosts, differs) {
		return ""
	}
	return cleanCondition(t.Hosts[0].Condition)
}

// checkRemark stands in the heading of a task for which hasOnlyChecks holds.
func checkRemark(t engine.TaskPlan) string {
	if condition := sharedCheck(t); condition != "" {
		return checkedAgain + ": " + condition
	}
	return checkedAgain
}

// writeChecks writes, with -v, the hosts of a task that are checked again, once for each condition.
func (v *planView) writeChecks(t engine.TaskPlan) (wrote bool) {
	if !v.Whole {
		return false
	}
	checks := hostsByCondition(t)
	for _, condition := range checks.keys {
		label := "    " + v.paint(caution, "?") + " "
		if hosts := checks.on[condition]; len(hosts) <= 3 {
			v.hanging(label+v.hosts(hosts, 3)+"  ", plain, checkedAgain+": "+condition)
		} else {
			v.hanging(label, plain, v.hosts(hosts, 3)+": "+checkedAgain+": "+condition)
		}
	}
	return len(checks.keys) > 0
}

// writeCheckedAgain names in one line the tasks that have nothing to do now and are checked again in the run.
func (v *planView) writeCheckedAgain() (wrote bool) {
	var names []string
	for _, t := range v.plan.Tasks {
		if v.sharesCheckLine(t) {
			names = append(names, stepName(t.Step, v.plan.Runbook))
		}
	}
	if len(names) > 0 {
		v.hanging(v.paint(caution, "?")+" ", dim, checkedAgain+": "+strings.Join(names, ", "))
	}
	return len(names) > 0
}

// sharesCheckLine reports whether writeCheckedAgain names a task. A task that shows the answers of gates has a heading.
func (v *planView) sharesCheckLine(t engine.TaskPlan) bool {
	if v.Whole || !hasOnlyChecks(t) {
		return false
	}
	if v.short || v.folded {
		return !hasClosedGate(t)
	}
	return !hasGates(t)
}

// cleanCondition makes the site's text in a condition safe to show on one line.
func cleanCondition(condition string) string { return strings.ReplaceAll(Clean(condition), "\n", " ") }
