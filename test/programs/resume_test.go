package programs_test

import (
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/test/internal/generator"
	"github.com/stretchr/testify/require"
)

// isKillPoint picks the events that change what a resume finds: in the journal, or on a host.
func isKillPoint(e event.Event) bool {
	switch b := e.Body.(type) {
	case event.CommandRan:
		return b.Mutates
	case event.Output, event.RunDone:
		return false
	}
	return true
}

// nthKillPoint fits the n-th kill point after a process has planned.
func nthKillPoint(n int) func(event.Event) bool {
	running := false
	return func(e event.Event) bool {
		running = running || beginsTask(e)
		if running && isKillPoint(e) {
			n--
		}
		return n == 0
	}
}

// checkResume repeats a run from the initial state, kills it at a drawn event, resumes it, and compares the two ends.
// One resume in four may be killed too.
func (tr trial) checkResume(whole *process, want map[string]generator.State, draw *rand.Rand) string {
	points := len(lists.Filter(afterPlanning(whole.events), isKillPoint))
	if points == 0 {
		return idle
	}
	require.NoError(tr.t, tr.lab.Clock().Sleep(tr.t.Context(), 3*time.Minute)) // the lease of an earlier kill expires
	tr.reset()
	apply := append([]string{"apply", tr.path("site.hcl"), "--auto-approve"}, tr.Flags()...)
	p := tr.killAt(nthKillPoint(1+draw.IntN(points)), tr.t.TempDir(), apply...)
	require.NotNil(tr.t, p.killed, "the same run has fewer events the second time")
	written := p.killed
	resume := []string{"resume", written[0].Run, "--auto-approve"}
	if draw.IntN(4) == 0 {
		p = tr.killAt(nthKillPoint(1+draw.IntN(points)), p.state, resume...)
	}
	if p.killed != nil {
		written = p.killed
		p = tr.pxrun(p.state, resume...)
	}
	p = p.repeatIfOutputIsLost(resume)

	if p.exit != 0 && afterPlanning(p.events) == nil {
		return tr.judgeRefusedResume(p, whole)
	}
	if tr.retriesBlock(slices.Concat(written, afterPlanning(p.events))) {
		return blockRetried
	}
	if tr.retrySucceeded(slices.Concat(written, afterPlanning(p.events))) {
		return retrySucceeded
	}
	if tr.losesVerdict(written) {
		return verdictLost
	}
	repeatable := tr.repeatableActions(written)
	got := withoutRepeats(tr.inspect(), want, repeatable)
	for _, f := range failuresOf(afterPlanning(written)) {
		// The retry on a delegate comes after the other hosts' commands there, and overwrites their files.
		if task := tr.Task(f.step); task.OnFailure == generator.Continue && slices.Contains(generator.Hosts, task.Delegate) {
			got[task.Delegate] = generator.State{Files: want[task.Delegate].Files, Actions: got[task.Delegate].Actions}
		}
	}
	require.Equal(tr.t, want, got, "a resume may repeat only %q", repeatable)
	require.Equal(tr.t, whole.exit == 0, p.exit == 0, "the resume exits with %d", p.exit)
	return resumed
}

// checkInterrupt repeats a run without failures, interrupts it at a drawn event, and resumes it. Unlike a kill, an
// interrupt lets the run end, as a failure does.
func (tr trial) checkInterrupt(whole *process, want map[string]generator.State, draw *rand.Rand) {
	require.NoError(tr.t, tr.lab.Clock().Sleep(tr.t.Context(), 3*time.Minute))
	tr.reset()
	fits := nthKillPoint(1 + draw.IntN(len(lists.Filter(afterPlanning(whole.events), isKillPoint))))
	p := &process{site: tr.site, state: tr.t.TempDir()}
	p.onEvent = func(e event.Event) {
		if fits(e) {
			p.onEvent = nil
			p.machine.Signal(os.Interrupt)
		}
	}
	p.run(append([]string{"apply", tr.path("site.hcl"), "--auto-approve"}, tr.Flags()...))
	if p.exit != 0 {
		require.Zero(tr.t, tr.pxrun(p.state, "resume", p.events[0].Run, "--auto-approve").exit)
	}
	failedItems := tr.repeatableActions(ofCancelledTasks(p.events)) // a resume retries the failed items of an unfinished loop
	require.Equal(tr.t, want, withoutRepeats(tr.inspect(), want, failedItems), "after an interrupt")
}

// judgeRefusedResume allows one reason: the new plan foresees a failure that has ended the uninterrupted run, or that of
// a task which another failure has kept that run from reaching.
func (tr trial) judgeRefusedResume(resume, whole *process) string {
	ending := failuresOf(afterPlanning(whole.events))
	isConfirmed := func(f failure) bool {
		same := func(other failure) bool { return other.step == f.step && other.host == f.host }
		status := runOf(f.step, afterPlanning(whole.events)).status[f.host]
		unreached := whole.exit != 0 && tr.Task(f.step).MayFail && (status == "" || status == event.Skipped)
		return tr.Task(f.step).OnFailure == generator.Stop && (unreached || slices.ContainsFunc(ending, same))
	}
	require.True(tr.t, slices.ContainsFunc(failuresOf(resume.events), isConfirmed), "the resume is refused")
	return resumeRefused
}

// retrySucceeded reports whether a task whose failure depends on the state has failed on a host, and passed there later.
func (tr trial) retrySucceeded(events []event.Event) bool {
	for i := range events {
		for _, f := range failuresOf(events[i : i+1]) {
			status := runOf(f.step, events[i+1:]).status[f.host]
			if task := tr.Task(f.step); task.FailsOn == "" && tr.failsRun(f) && (status == event.OK || status == event.Changed) {
				return true
			}
		}
	}
	return false
}

// losesVerdict reports whether a journal ends during a command with changed_when, whose result another task uses.
func (tr trial) losesVerdict(journal []event.Event) bool {
	running := map[*generator.Task]int{}
	for _, e := range journal {
		switch e.Body.(type) {
		case event.ChangeStarted:
			running[tr.Task(e.Step)]++
		case event.ChangeDone:
			running[tr.Task(e.Step)]--
		}
	}
	return slices.ContainsFunc(tr.Tasks, func(judged *generator.Task) bool {
		isUser := func(t *generator.Task) bool { return t != judged && tr.BuildsOn(t, judged) }
		hasCondition := judged.ChangedWhen.HCL != "" && judged.ChangedWhen.HCL != "false"
		return running[judged] > 0 && hasCondition && slices.ContainsFunc(tr.Tasks, isUser)
	})
}

// retriesBlock reports whether a task in a block with rescue or always has failed the run on a host, and ended there again.
// The manual says that such a block starts over, so its commands are repeated on another state.
func (tr trial) retriesBlock(events []event.Event) bool {
	events = afterPlanning(events)
	for i := range events {
		for _, f := range failuresOf(events[i : i+1]) {
			if tr.Task(f.step).Catcher() != "" && tr.failsRun(f) && runOf(f.step, events[i+1:]).status[f.host] != "" {
				return true
			}
		}
	}
	return false
}

var loggedAction = regexp.MustCompile(`^run echo (.*?) >>`)

// repeatableActions are the log lines, by host, of the commands that a journal shows as started and not as succeeded.
// A command that leaves its guard open never succeeds. One that builds on a failed task is retried with that task, unless
// the run has gone on with keep_going, ignore or a rescue.
func (tr trial) repeatableActions(journal []event.Event) map[string][]string {
	type key struct{ step, id string }
	open := map[key][]event.Event{}
	var failed []*generator.Task
	for _, e := range journal {
		switch b := e.Body.(type) {
		case event.ChangeStarted:
			k := key{e.Step, b.Change.ID}
			open[k] = append(open[k], e)
		case event.ChangeDone:
			// Hosts that share a delegate have the same IDs, and run one after another.
			k, task := key{e.Step, b.ID}, tr.Task(e.Step)
			retried := slices.ContainsFunc(failed, func(source *generator.Task) bool { return tr.BuildsOn(task, source) })
			if b.Error == "" && !task.LeavesGuardOpen && !retried {
				open[k] = open[k][:len(open[k])-1]
			}
		case event.HostDone:
			hasFailed := b.Status == event.Failed || b.Status == event.Refused
			if hasFailed && tr.Task(e.Step).OnFailure != generator.KeepGoing && !tr.Handles(tr.Task(e.Step)) {
				failed = append(failed, tr.Task(e.Step))
			}
		}
	}
	lines := map[string][]string{}
	for _, events := range open {
		for _, e := range events {
			change := e.Body.(event.ChangeStarted).Change
			if task := tr.Task(e.Step); task.Script {
				lines[change.Host] = append(lines[change.Host], task.Name+" "+change.Host+" "+generator.ScriptWord)
			} else if found := loggedAction.FindStringSubmatch(change.Summary); found != nil {
				lines[change.Host] = append(lines[change.Host], found[1])
			}
		}
	}
	return lines
}

// withoutRepeats removes each repeatable line once, where it has occurred before and is not wanted again.
func withoutRepeats(got, want map[string]generator.State, repeatable map[string][]string) map[string]generator.State {
	for host, state := range got {
		var kept []string
		wanted, unused := want[host].Actions, slices.Clone(repeatable[host])
		for _, line := range state.Actions {
			isNext := len(kept) < len(wanted) && wanted[len(kept)] == line
			if i := slices.Index(unused, line); !isNext && i >= 0 && slices.Contains(kept, line) {
				unused = slices.Delete(unused, i, i+1)
			} else {
				kept = append(kept, line)
			}
		}
		state.Actions = append(state.Actions[:0], kept...)
		got[host] = state
	}
	return got
}

// ofCancelledTasks selects the events of the tasks that an interrupt has cut short. The last task counts too, because
// its failures are not handled yet.
func ofCancelledTasks(events []event.Event) []event.Event {
	cancelled, last := map[string]bool{}, ""
	for _, e := range events {
		if done, is := e.Body.(event.HostDone); is {
			cancelled[e.Step] = cancelled[e.Step] || done.Status == event.Cancelled
			last = e.Step
		}
	}
	cancelled[last] = true
	return lists.Filter(events, func(e event.Event) bool { return cancelled[e.Step] })
}
