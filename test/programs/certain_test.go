package programs_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/test/internal/generator"
	"github.com/stretchr/testify/require"
)

// taskRun is what a run did for one task.
type taskRun struct {
	changes []module.Change
	status  map[string]event.Status // by host
}

func runOf(step string, events []event.Event) taskRun {
	run := taskRun{status: map[string]event.Status{}}
	for _, e := range events {
		if e.Step != step {
			continue
		}
		switch b := e.Body.(type) {
		case event.ChangeStarted:
			run.changes = append(run.changes, b.Change)
		case event.HostDone:
			run.status[e.Host] = b.Status
		}
	}
	return run
}

// forgetBypassedHosts removes the hosts that have skipped a task because of a failure that ends the run. Outside a block, such a
// host has no status either.
func (tr trial) forgetBypassedHosts(run taskRun, step string, events []event.Event) {
	for i, e := range events {
		if done, is := e.Body.(event.HostDone); !is || e.Step != step || done.Status != event.Skipped {
			continue
		}
		bypasses := func(f failure) bool { return f.host == e.Host && tr.StopsBefore(tr.Task(f.step), tr.Task(step)) }
		if slices.ContainsFunc(failuresOf(events[:i]), bypasses) {
			delete(run.status, e.Host)
		}
	}
}

func (r taskRun) completed(host string) bool {
	return slices.Contains([]event.Status{event.OK, event.Changed, event.Skipped}, r.status[host])
}

func isCertain(h engine.HostPlan) bool {
	predicted := slices.ContainsFunc(h.Changes, func(c module.Change) bool { return c.Predicted != "" })
	return h.Condition == "" && h.Deferred == "" && !predicted
}

// shown is what the reader of a plan learns about a change.
func shown(c module.Change) string {
	return fmt.Sprintf("%s: %s %s %q: %#v to %#v", c.ID, c.Action, c.Risk, c.Summary, c.Before, c.After)
}

// checkCertainties compares each task of a plan with the run.
func (tr trial) checkCertainties(plan *engine.Plan, events []event.Event) {
	failures := failuresOf(afterPlanning(events))
	for _, tp := range plan.Tasks {
		task, run := tr.Task(tp.Step), runOf(tp.Step, afterPlanning(events))
		tr.forgetBypassedHosts(run, tp.Step, afterPlanning(events))
		tr.checkDeletions(plan, tp, run)
		// A run_once task moves to the next host if the planned one has dropped out.
		moved := task.Once && slices.ContainsFunc(failures, func(f failure) bool {
			leftItsBlock := tr.Task(f.step).Catcher() != "" && run.status[f.host] == event.Skipped
			return f.step != tp.Step && len(tp.Hosts) > 0 && f.host == tp.Hosts[0].Host && (leftItsBlock || !run.completed(f.host))
		})
		if tp.Deferred != "" || moved {
			continue
		}
		for _, c := range tr.checkCertainChanges(tp, run, len(failures) > 0) {
			leftOpen := func(h engine.HostPlan) bool {
				if tr.LoopsOverOutput(task) { // the output may have more items in the run
					h.Item = ""
				}
				return !isCertain(h) && covers(task, h, c)
			}
			require.True(tr.t, slices.ContainsFunc(tp.Hosts, leftOpen), "%s: the plan rules this out: %s", tp.Step, shown(c))
		}
		tr.checkFailures(task, tp, failures)
	}
}

// checkCertainChanges demands the certain changes of a task, unless a failure has kept their host from completing it.
// It returns the other changes of the run.
func (tr trial) checkCertainChanges(tp engine.TaskPlan, run taskRun, hasFailed bool) []module.Change {
	others := slices.Clone(run.changes)
	for _, h := range tp.Hosts {
		if !isCertain(h) {
			continue
		}
		for _, planned := range h.Changes {
			if i := slices.IndexFunc(others, func(c module.Change) bool { return shown(c) == shown(planned) }); i >= 0 {
				others = slices.Delete(others, i, i+1)
				continue
			}
			require.True(tr.t, hasFailed && !run.completed(h.Host), "%s: a certain change was not made: %s", tp.Step, shown(planned))
		}
	}
	return others
}

// covers reports whether a change belongs to the host and item of a plan.
func covers(task *generator.Task, h engine.HostPlan, c module.Change) bool {
	sameHost := task.Once || c.Host == task.RunsOn(h.Host)
	return sameHost && (h.Item == "" || strings.HasSuffix(c.ID, "["+h.Item+"]"))
}

// checkDeletions demands that the plan showed each deletion, whether as certain or not. If only the run knows the
// items, the plan has to show that the task deletes something on the host.
func (tr trial) checkDeletions(plan *engine.Plan, tp engine.TaskPlan, run taskRun) {
	task := tr.Task(tp.Step)
	for _, made := range run.changes {
		if made.Action != module.Delete {
			continue
		}
		itemsUnknown := tr.LoopsOverOutput(task) && !slices.ContainsFunc(tp.Hosts, func(h engine.HostPlan) bool {
			return task.Delegate == "" && h.Host == made.Host && isCertain(h)
		})
		same := func(c module.Change) bool {
			return c.Action == module.Delete && (itemsUnknown || c.Summary == made.Summary)
		}
		existed := strings.Contains(fmt.Sprint(tr.initial[made.Host]), strings.TrimPrefix(made.Summary, "remove ")+" ")
		// The plan lists a path under the first task that deletes it. A failure or a rolling block can let a later task come first.
		treeSuffices := !existed || listsEarlier(plan, tp.Step, made)
		shows := func(h engine.HostPlan) bool {
			if itemsUnknown {
				h.Item = ""
			}
			return covers(task, h, made) && (slices.ContainsFunc(h.Changes, same) || treeSuffices && showsTreeOf(h, made))
		}
		require.True(tr.t, slices.ContainsFunc(tp.Hosts, shows), "%s: the plan did not show %s", tp.Step, shown(made))
	}
}

// listsEarlier reports whether a task before a step shows a deletion, or that of a directory above the path.
func listsEarlier(plan *engine.Plan, step string, made module.Change) bool {
	same := func(c module.Change) bool {
		return c.Host == made.Host && (c.Summary == made.Summary || strings.HasPrefix(made.Summary, c.Summary+"/"))
	}
	lists := func(h engine.HostPlan) bool { return slices.ContainsFunc(h.Changes, same) }
	earlier := plan.Tasks[:slices.IndexFunc(plan.Tasks, func(tp engine.TaskPlan) bool { return tp.Step == step })]
	return slices.ContainsFunc(earlier, func(tp engine.TaskPlan) bool { return slices.ContainsFunc(tp.Hosts, lists) })
}

// showsTreeOf reports whether a conditional plan removes a whole directory that has the deleted path.
func showsTreeOf(h engine.HostPlan, made module.Change) bool {
	return h.Condition != "" && slices.ContainsFunc(h.Changes, func(c module.Change) bool {
		removal, isTree := strings.CutSuffix(c.Summary, " and everything in it")
		return isTree && c.Host == made.Host && strings.HasPrefix(made.Summary, removal+"/")
	})
}

// checkFailures demands that a task fails only where its plan was open or announced the failure. No plan knows how a
// command will exit.
func (tr trial) checkFailures(task *generator.Task, tp engine.TaskPlan, failures []failure) {
	for _, f := range failures {
		if f.step != tp.Step || task.FailsOn != "" || task.LeavesGuardOpen {
			continue
		}
		warns := func(h engine.HostPlan) bool {
			return (task.Once || h.Host == f.host) && (!isCertain(h) || h.Error != "")
		}
		require.True(tr.t, slices.ContainsFunc(tp.Hosts, warns), "the plan was certain, but the task failed: %v", f)
	}
}

func beginsTask(e event.Event) bool {
	started, is := e.Body.(event.StepStarted)
	return is && !started.Planning
}

// afterPlanning are the events from the first task of a run on.
func afterPlanning(events []event.Event) []event.Event {
	if i := slices.IndexFunc(events, beginsTask); i >= 0 {
		return events[i:]
	}
	return nil
}
