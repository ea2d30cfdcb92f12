package generator

import (
	"cmp"
	"slices"
	"strings"
)

// runsEverywhere reports whether a task gives a result to every host that gets to the next task.
func (d *drawer) runsEverywhere(t *Task) bool {
	bypassed := func(in place) bool { return in.maySkip() && !slices.Contains(d.places, in) }
	if t.OnFailure == Ignore || slices.ContainsFunc(t.places, bypassed) {
		return false
	}
	return d.selects(t) && !t.When.isSet() && t.Hosts == nil && t.Guard == ""
}

// reachesEveryHost reports whether a task runs everywhere, and each host does the work itself.
func (d *drawer) reachesEveryHost(t *Task) bool {
	return d.runsEverywhere(t) && t.Delegate == "" && !t.Once
}

// earlier draws an earlier task that fits, and prefers recent ones. It is nil if none fits.
func (d *drawer) earlier(fits func(*Task) bool) *Task {
	var found *Task
	for _, t := range slices.Backward(d.Tasks) {
		if runbookOf(t.places) != runbookOf(d.places) || !fits(t) {
			continue
		}
		found = t
		if d.chance(55) {
			break
		}
	}
	return found
}

// prints reports whether a task has one stdout on each host where it has run.
func (t *Task) prints() bool {
	isCommand := t.Kind == Command || t.Kind == Read
	onceInBlock := t.Once && t.Block != ""
	return isCommand && !t.Tests && !t.lists && !t.Loop.isSet() && t.FailsOn == "" && !onceInBlock
}

// printer draws an earlier task whose stdout every host has.
func (d *drawer) printer() *Task {
	return d.earlier(func(t *Task) bool { return t.prints() && d.runsEverywhere(t) })
}

// word draws a text without spaces, often from the output of an earlier task.
func (d *drawer) word(user *Task) Expr {
	if d.extra(20) {
		return inText(d.newLocal(both("%s-%s", inText(self), d.word(user))))
	}
	if d.extra(8) {
		d.factsOf = cmp.Or(d.factsOf, pick(d, Hosts))
		return inText(spell("host.%s.facts.hostname", "hostvars.%s.ansible_hostname", d.factsOf))
	}
	if runbook := runbookOf(d.places); runbook != nil && d.chance(60) {
		return inText(argumentOf(runbook))
	}
	if d.chance(55) {
		if output := d.output(user); output.isSet() {
			return both("saw-%s", inText(output))
		}
	}
	if d.chance(25) {
		return inText(self)
	}
	return both(pick(d, words))
}

// output draws a use of an earlier task's stdout, and may add the condition that makes it safe.
func (d *drawer) output(user *Task) Expr {
	conditional := d.earlier(func(t *Task) bool {
		ownResult := !t.Once && !user.Once && t.hosts() == nil
		return t.Kind == Command && t.prints() && ownResult && !d.runsEverywhere(t)
	})
	switch {
	case conditional == nil:
	case !user.When.isSet() && d.chance(40):
		user.When = ended(conditional, user, "changed")
		return stdout(conditional)
	case conditional.Guard == "" && d.chance(4): // it fails where the command has not run
		user.MayFail = true
		return stdout(conditional)
	}
	source := d.printer()
	if source == nil {
		return Expr{}
	}
	if strings.HasSuffix(source.Text.HCL, ">&2") && d.chance(60) {
		return spell("task.%s.stderr", "(%s.stderr | trim)", source.Name)
	}
	if d.hasRunOnAllHosts(source) && (d.chance(25) || d.extra(35)) {
		return stdoutOn(source, pick(d, Hosts))
	}
	return stdout(source)
}

// hasRunOnAllHosts reports whether a task that runs everywhere has ended on all three hosts by now.
func (d *drawer) hasRunOnAllHosts(t *Task) bool {
	dropsHosts := slices.ContainsFunc(d.Tasks, func(t *Task) bool { return t.OnFailure == Continue })
	stillRolling := t.Block != "" && t.Block == d.block
	return d.Limit == nil && !dropsHosts && !stillRolling && !t.Once && !t.isConditional()
}

// condition draws a condition for a task.
func (d *drawer) condition(user *Task) Expr {
	first := d.simpleCondition(user)
	if d.extra(15) {
		first = spell("%s", "(%s | bool)", d.newLocal(inText(first)))
	}
	switch d.IntN(10) {
	case 0:
		return and(first, d.simpleCondition(user))
	case 1:
		return or(first, d.simpleCondition(user))
	case 2:
		return not(first)
	}
	return first
}

func (d *drawer) simpleCondition(user *Task) Expr {
	if d.extra(35) {
		if handled := d.earlier(func(t *Task) bool { return t.MayFail && d.Handles(t) }); handled != nil {
			return ended(handled, user, "failed")
		}
	}
	tester := d.earlier(func(t *Task) bool { return t.Tests && d.runsEverywhere(t) && (!t.Once || t.Block == "") })
	if tester != nil && d.chance(50) {
		return both("%s == 0", exit(tester))
	}
	if source := d.printer(); source != nil && d.chance(25) {
		return not(equals(stdout(source), pick(d, []string{"0", "1", "red", "644", "none"})))
	}
	// Whether a loop that failed half-way has "changed" is not defined.
	source := d.earlier(func(t *Task) bool { return t.Kind != Read && t.Kind != Assert && (!t.MayFail || !t.Loop.isSet()) })
	switch n := d.IntN(100); {
	case source == nil || n < 10:
		return not(equals(self, pick(d, Hosts)))
	case n < 30:
		return endedAnywhere(source, "changed")
	case n < 40 && !source.MayFail:
		return hasStatus(source, user, "changed")
	}
	return ended(source, user, "changed")
}
