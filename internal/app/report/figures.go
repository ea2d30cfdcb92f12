package report

import (
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/summary"
)

// countExpected counts changes as the total of a plan does.
func countExpected(changes []plannedChange) (n int) {
	for _, c := range changes {
		if !unexpected(c.Change) {
			n++
		}
	}
	return n
}

// changeCount is a task's share of that total.
func changeCount(changes []plannedChange) string {
	n := countExpected(changes)
	text := Count(n, "change")
	switch conditional := countConditional(changes); conditional {
	case 0:
	case n:
		text = Count(n, "conditional change")
	default:
		text += fmt.Sprintf(" (%d conditional)", conditional)
	}
	switch n {
	case len(changes):
		return text
	case 0:
		return "only if needed"
	default:
		return fmt.Sprintf("%s, and %d only if needed", text, len(changes)-n)
	}
}

// plannedCount is how many changes a plan has for a task, and how many of them are conditional.
type plannedCount struct{ all, conditional int }

func (n plannedCount) plus(b event.StepPlanned) plannedCount {
	changes := taskChanges(engine.TaskPlan{Hosts: []engine.HostPlan{{Changes: b.Changes, Condition: b.Condition}}})
	return plannedCount{n.all + countExpected(changes), n.conditional + countConditional(changes)}
}

// againstPlan leads from the count of the plan to that of a finished run, if they differ.
func (t transcript) againstPlan(b event.RunDone) []string {
	// A record lacks what countExpected needs, a script has no fixed tasks, and what is sent has a count of its own.
	countable := !t.Replay && !t.scripted() && sentText(b.Summary.Sent) == ""
	if !countable || b.Status != event.Changed || len(t.planned) == 0 {
		return nil
	}
	var planned, more, fewer, unneeded, unfinished int
	var grown, shrunk, spared, handled []string
	for _, step := range b.Summary.Steps {
		count := t.planned[step.Step]
		planned += count.all
		difference := -count.all
		hasFailure := false
		for _, h := range step.Hosts {
			difference += len(h.Done)
			hasFailure = hasFailure || summary.IsHandled(h.Status)
		}
		switch name := stepName(step.Step, t.start.Runbook); {
		case difference > 0:
			more += difference
			grown = append(grown, name)
		case difference < 0 && hasFailure:
			unfinished -= difference
			handled = append(handled, name)
		case difference < 0 && -difference <= count.conditional:
			unneeded -= difference
			spared = append(spared, name)
		case difference < 0:
			fewer -= difference
			shrunk = append(shrunk, name)
		}
	}
	if more == fewer+unneeded+unfinished {
		return nil
	}
	parts := []string{fmt.Sprintf("%d planned", planned)}
	if more > 0 {
		parts = append(parts, fmt.Sprintf("plus %d added during the run (tasks: %s)", more, hostList(grown, manyTasks)))
	}
	if fewer > 0 {
		parts = append(parts, fmt.Sprintf("minus %d not needed (tasks: %s)", fewer, hostList(shrunk, manyTasks)))
	}
	if unneeded > 0 {
		parts = append(parts, fmt.Sprintf("minus %s not needed (tasks: %s)", Count(unneeded, "conditional change"), hostList(spared, manyTasks)))
	}
	if unfinished > 0 {
		parts = append(parts, fmt.Sprintf("minus %d in %s with a failure (%s)", unfinished, Count(len(handled), "task"), hostList(handled, manyTasks)))
	}
	return t.beside("  ", dim, "That is "+strings.Join(parts, ", ")+".")
}
