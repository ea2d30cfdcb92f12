package engine

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/internal/flow"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
)

var chosenSkip = resume.Decision{Action: resume.Skip, Reason: resume.Chosen}

// placeChooser applies --from.
type placeChooser struct{ *pastWork }

// continueAt turns --from into choices: each host starts over at the named task, and skips its unfinished tasks before it.
func (w placeChooser) continueAt(name string) error {
	found, err := (&selection{fullBook: w.book}).find(name)
	if err != nil {
		return err
	}
	place := found[0]
	if !place.isUserTask() && len(found) == 1 {
		return fmt.Errorf("%s is part of a built-in runbook or a hook", name)
	}
	w.place = place.index
	for _, host := range w.book.hosts {
		if !w.engine.limitAllows(host) { // a delegate
			continue
		}
		choose := func(n *node, action resume.Action) {
			w.choices.addChoice(progress.Choice{
				Work: progress.Work{Step: n.task.Path, Host: host}, Decision: resume.Decision{Action: action, Reason: resume.Chosen},
			})
		}
		choose(place, resume.StartOver)
		for _, n := range w.unfinishedBeforePlace(host) {
			if why := w.whyNeeded(n, host); why != "" {
				return fmt.Errorf("%s cannot be skipped on %s: %s", n.task.Name, host, why)
			}
			choose(n, resume.Skip)
		}
	}
	return nil
}

// unfinishedBeforePlace omits rescue and always sections, which run as usual.
func (w placeChooser) unfinishedBeforePlace(host string) (tasks []*node) {
	passed := false
	for _, n := range slices.Backward(w.book.nodes) {
		if n.isDeselected() || !n.includes(host) || slices.ContainsFunc(n.enclosingBlocks, func(f flow.Frame) bool { return f.Section != flow.Body }) {
			continue
		}
		_, recorded := w.hostAndProgressOf(n, host)
		hadNoWork := !recorded.HasRecord() && (passed || w.hasFinishedHost(n, host))
		if n.index < w.place && !recorded.IsDone() && !recorded.Handled && !hadNoWork {
			tasks = append(tasks, n)
		}
		passed = passed || w.progressOf(n, host).IsDone()
	}
	return tasks
}

func (w placeChooser) whyNeeded(n *node, host string) string {
	switch {
	case !n.isUserTask() || n.isSupportingTask() || n.isSafetyGate():
		return "it is a drain, a gate, a hook or part of a built-in runbook"
	case n.block != nil && !w.engine.cfg.Past.Terms.Of(n.block.Name, host).Started:
		return "its rolling block has not begun that host. Add --limit"
	case n.once() && len(w.engine.cfg.Postponed) > 0 && w.recordedHosts[n.task.Path] == nil:
		return "it runs once for all hosts. Continue at that task, or omit --limit"
	}
	for _, user := range w.book.usersOf(n) {
		if user.index >= w.place {
			return user.task.Name + " needs its result"
		}
	}
	return ""
}

// skipsByChoice reports whether --from has skipped a task, and the user has not gone back to it since.
func (w resumeDecider) skipsByChoice(n *node, host string) bool {
	return slices.ContainsFunc(w.choices.listChoices(), func(c progress.Choice) bool {
		return c.Decision == chosenSkip && c.Step == n.task.Path && (c.Host == host || n.once()) && !w.choices.startsOver(n, host, c.Position)
	})
}

// suggestPlace names --from if a task has failed again, or a script in which a step had raised an error.
func (r *run) suggestPlace(ctx context.Context, status event.Status, steps []event.StepSummary) {
	past := r.e.cfg.Past
	if status != event.Failed || past == nil {
		return
	}
	failedAgain := func(step event.StepSummary) bool {
		failed := func(e progress.Entry) bool { return e.Kind == progress.Failed && e.Step == step.Step }
		n := r.b.byPath(step.Step)
		return step.Status == event.Failed && n != nil && n.isUserTask() && slices.ContainsFunc(past.Progress, failed)
	}
	raised := func(e replay.Entry) bool {
		return e.Scope != "" && (e.Kind == replay.ExplainedError || e.Kind == replay.UnexplainedError)
	}
	if slices.ContainsFunc(steps, failedAgain) || slices.ContainsFunc(past.Calls, raised) {
		r.e.tell(ctx, "", "", event.Warning{Text: "the run has failed again. To continue at another task or step, resume with --from NAME"})
	}
}
