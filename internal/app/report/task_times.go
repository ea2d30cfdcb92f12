package report

import (
	"cmp"
	"time"

	"github.com/pxrun/pxrun/engine/event"
)

// This file estimates the time left for a run that has no planned rollout. Few modules know how long their changes
// take, so the estimate mostly comes from measurements.

// estimateAfter is how long such a run works before it shows an estimate. Most runs are over by then.
const estimateAfter = 5 * time.Second

// taskTimes follows the tasks that have planned changes, and measures those that have ended.
type taskTimes struct {
	pending map[string]*pendingTask
	// took has the time that each finished task added to the run. Time in which several tasks ran counts only once.
	took     map[string]time.Duration
	byModule map[string]meanTime
	overall  meanTime
	// lastEnd is when the latest task ended, or when the first task started.
	lastEnd time.Time
	// hasLeftPlan says that a task makes changes although the plan did not list it.
	hasLeftPlan bool
}

// pendingTask is a task that has not ended.
type pendingTask struct {
	module string
	// isUnlisted says that the task first appeared after the work had begun.
	isUnlisted bool
	// planned is the module's own estimate for the slowest host, or 0.
	planned time.Duration
	// changes and made count the planned and the finished changes of each host.
	changes, made map[string]int
	started       time.Time
	// projectedEnd extrapolates from the finished changes. It is zero until a host has finished one of several changes.
	projectedEnd time.Time
}

type meanTime struct {
	sum   time.Duration
	count int
}

func (m meanTime) with(d time.Duration) meanTime { return meanTime{m.sum + d, m.count + 1} }

func (m meanTime) value() time.Duration { return m.sum / time.Duration(max(m.count, 1)) }

func newTaskTimes() *taskTimes {
	return &taskTimes{pending: map[string]*pendingTask{}, took: map[string]time.Duration{}, byModule: map[string]meanTime{}}
}

// measureTasks returns the time of each task that made changes in a recorded run.
func measureTasks(events []event.Event) map[string]time.Duration {
	times := newTaskTimes()
	for _, e := range events {
		times.track(e)
	}
	return times.took
}

func (t *taskTimes) track(e event.Event) {
	if b, ok := e.Body.(event.StepStarted); ok && !b.Planning {
		t.lastEnd = cmp.Or(t.lastEnd, e.Time)
	} else if ok && !b.Reserved {
		isUnlisted := t.pending[e.Step] == nil && !t.lastEnd.IsZero()
		t.pending[e.Step] = &pendingTask{module: b.Module, isUnlisted: isUnlisted, changes: map[string]int{}, made: map[string]int{}}
		return
	}
	task := t.pending[e.Step]
	if task == nil {
		return
	}
	switch b := e.Body.(type) {
	case event.StepStarted:
		task.started = e.Time
		t.hasLeftPlan = t.hasLeftPlan || (task.isUnlisted && len(task.changes) > 0)
	case event.StepPlanned:
		if task.started.IsZero() {
			task.addPlan(e.Host, b)
		}
	case event.ChangeDone:
		task.countChange(e.Host, e.Time)
	case event.StepDone:
		if !task.started.IsZero() { // otherwise only its plan is done
			t.finishTask(e, b.Status)
		}
	}
}

func (p *pendingTask) addPlan(host string, plan event.StepPlanned) {
	if plan.Deferred != "" {
		p.changes[host]++
	}
	var takes time.Duration
	for _, c := range plan.Changes {
		p.changes[host]++
		takes += c.Impact.Takes
	}
	p.planned = max(p.planned, takes)
}

func (p *pendingTask) countChange(host string, now time.Time) {
	p.made[host]++
	if rest := p.changes[host] - p.made[host]; rest > 0 {
		each := now.Sub(p.started) / time.Duration(p.made[host])
		p.projectedEnd = now.Add(each * time.Duration(rest))
	}
}

func (t *taskTimes) finishTask(e event.Event, status event.Status) {
	if status == event.Changed {
		name := t.pending[e.Step].module
		took := e.Time.Sub(t.lastEnd)
		t.took[e.Step] = took
		t.byModule[name] = t.byModule[name].with(took)
		t.overall = t.overall.with(took)
	}
	t.lastEnd = e.Time
	delete(t.pending, e.Step)
}

// describeRest is the text for the time left, or "" if there is nothing to estimate from. earlier has the times of the
// same tasks in an earlier run.
func (t *taskTimes) describeRest(now time.Time, earlier map[string]time.Duration) string {
	var running, later time.Duration
	isLowerBound := false
	for step, task := range t.pending {
		if len(task.changes) == 0 {
			continue
		}
		expected := cmp.Or(task.planned, earlier[step], t.byModule[task.module].value(), t.overall.value())
		if task.started.IsZero() {
			later += expected
			isLowerBound = isLowerBound || expected == 0
			continue
		}
		rest := cmp.Or(task.projectedEnd, t.lastEnd.Add(expected)).Sub(now)
		running = max(running, rest)
		isLowerBound = isLowerBound || rest < 0
	}
	if running+later == 0 {
		return ""
	}
	return timeLeftText(running+later, isLowerBound)
}
