package admin

import (
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab"
)

var (
	// runningCommands are judged from their start, with or without a plan. Any other command is judged from its first plan.
	runningCommands = [][]string{{"apply"}, {"resume"}, {"maintenance"}, {"release"}, {"run"}, {"schedule", "run"}, {"schedule", "work"}}
	// practisingCommands apply their plans to a lab of their own.
	practisingCommands = []string{"rehearse", "test", "demo"}
)

// history is what the commands of a test have announced for one lab.
type history struct {
	plans   []announcement
	excuses int // calls of Excuse
}

type announcement struct {
	Announced
	by *Judge
}

// histories has an entry for each lab of a running test. Its lock also guards the fields of each Judge.
var histories = struct {
	sync.Mutex
	of map[*lab.Lab]*history
}{of: map[*lab.Lab]*history{}}

// Judge compares what a command does to labs with the plans that it applies.
type Judge struct {
	tb       testing.TB
	args     []string
	labs     []*lab.Lab
	observed sync.Once
	cases    []labCase
	hasPlan  bool
	finished bool
}

// labCase is a lab at the beginning of a command.
type labCase struct {
	Baseline
	history *history
	was     history
	// running are the plans of other commands that had not ended. The lab cannot tell whose work an effect is.
	running Announced
}

// Watch returns the judge of a command line, which needs each approved plan and then the exit code. Labs may be nil.
func Watch(tb testing.TB, args []string, labs ...*lab.Lab) *Judge {
	j := &Judge{tb: tb, args: args, labs: slices.DeleteFunc(slices.Clone(labs), func(l *lab.Lab) bool { return l == nil })}
	if slices.ContainsFunc(runningCommands, func(words []string) bool { return j.begins(words...) }) {
		j.observed.Do(j.observeLabs)
	}
	return j
}

func (j *Judge) begins(words ...string) bool {
	return len(j.args) >= len(words) && slices.Equal(j.args[:len(words)], words)
}

func (j *Judge) observeLabs() {
	j.cases = []labCase{}
	for _, l := range j.labs {
		c := labCase{Baseline: Observe(l)}
		histories.Lock()
		if histories.of[l] == nil {
			histories.of[l] = &history{}
			j.tb.Cleanup(func() { forgetHistory(l) })
		}
		c.history, c.was = histories.of[l], *histories.of[l]
		for _, plan := range c.was.plans {
			if !plan.by.finished {
				c.running.add(plan.Announced)
			}
		}
		histories.Unlock()
		j.cases = append(j.cases, c)
	}
}

func forgetHistory(l *lab.Lab) {
	histories.Lock()
	defer histories.Unlock()
	delete(histories.of, l)
}

// AddPlan is the command's cli.Streams.OnApproval.
func (j *Judge) AddPlan(p *engine.Plan) {
	j.observed.Do(j.observeLabs)
	histories.Lock()
	defer histories.Unlock()
	j.hasPlan = true
	for _, c := range j.cases {
		if len(j.labs) == 1 || isFor(p, c.lab) {
			c.history.plans = append(c.history.plans, announcement{announcedBy(p), j})
		}
	}
}

// isFor tells the plans of several clusters apart, whose guests may have the same IDs.
func isFor(p *engine.Plan, l *lab.Lab) bool {
	isInLab := func(h engine.HostPlan) bool {
		return slices.ContainsFunc(l.Spec().Hosts, func(spec lab.HostSpec) bool { return spec.Name == h.Host })
	}
	return slices.ContainsFunc(p.Tasks, func(t engine.TaskPlan) bool { return slices.ContainsFunc(t.Hosts, isInLab) })
}

// Excuse exempts the commands that are running on a lab, because the test itself is about to stop a guest.
func Excuse(l *lab.Lab) {
	histories.Lock()
	defer histories.Unlock()
	if h := histories.of[l]; h != nil {
		h.excuses++
	}
}

// Finish fails the test if the command has stopped a guest or lost data that no plan has named.
func (j *Judge) Finish(exit int) {
	j.tb.Helper()
	histories.Lock()
	j.finished = true
	sawPlan := j.hasPlan
	histories.Unlock()
	if j.cases == nil { // the command runs nothing
		return
	}
	if len(j.labs) == 0 {
		countRun(j.tb, commandLine, noLab)
		return
	}
	for _, c := range j.cases {
		announced, excused := j.announcedFor(c)
		sawPlan = sawPlan || announced.plans > 0 // a process that this one has started may have the plan
		switch {
		case excused:
			c.exemption = stoppedByTest
		case slices.Contains(practisingCommands, j.args[0]):
			c.exemption = ownLab
		}
		outcome, unnamed := announced.judge(c.Baseline)
		countRun(j.tb, commandLine, outcome)
		if len(unnamed) > 0 {
			const format = "the plan did not announce this:\n  %s\npxrun %s: exit %d\nannounced: %s"
			j.tb.Errorf(format, strings.Join(unnamed, "\n  "), strings.Join(j.args, " "), exit, announced)
		}
	}
	if !sawPlan && exit == engine.ExitDone && (j.begins("apply") || j.begins("maintenance")) {
		j.tb.Errorf("the judge got no plan, although the run has succeeded\npxrun %s", strings.Join(j.args, " "))
	}
}

func (j *Judge) announcedFor(c labCase) (a Announced, excused bool) {
	histories.Lock()
	defer histories.Unlock()
	a.add(c.running)
	for _, plan := range c.history.plans[len(c.was.plans):] {
		a.add(plan.Announced)
	}
	if j.begins("release") { // It has no plan. The failed run has announced its undos, and the restart of the guests that return.
		for _, plan := range c.was.plans {
			a.add(Announced{stops: plan.stops, losses: plan.removals})
		}
	}
	return a, c.history.excuses != c.was.excuses
}

// Plans returns a function that sums up the plans which commands apply to a lab from now on.
func Plans(l *lab.Lab) func() Announced {
	all := func() []announcement {
		histories.Lock()
		defer histories.Unlock()
		if h := histories.of[l]; h != nil {
			return h.plans
		}
		return nil
	}
	earlier := len(all())
	return func() (a Announced) {
		for _, plan := range all()[earlier:] {
			a.add(plan.Announced)
		}
		return a
	}
}
