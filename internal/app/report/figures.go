package report

import (
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// countExpected counts changes as the total of a plan does.
func countExpected(changes []module.Change) (n int) {
	for _, c := range changes {
		if !unexpected(c) {
			n++
		}
	}
	return n
}

// changeCount is a task's share of that total.
func changeCount(changes []module.Change) string {
	switch n := countExpected(changes); n {
	case len(changes):
		return Count(n, "change")
	case 0:
		return "only if needed"
	default:
		return fmt.Sprintf("%s, and %d only if needed", Count(n, "change"), len(changes)-n)
	}
}

// againstPlan leads from the count of the plan to that of a finished run, if they differ.
func (t transcript) againstPlan(b event.RunDone) []string {
	// A record lacks what countExpected needs, a script has no fixed tasks, and what is sent has a count of its own.
	countable := !t.Replay && !t.scripted() && sentText(b.Summary.Sent) == ""
	if !countable || b.Status != event.Changed || len(t.planned) == 0 {
		return nil
	}
	var planned, more, fewer int
	var grown, shrunk []string
	for _, step := range b.Summary.Steps {
		planned += t.planned[step.Step]
		difference := -t.planned[step.Step]
		for _, h := range step.Hosts {
			difference += len(h.Done)
		}
		switch name := stepName(step.Step, t.start.Runbook); {
		case difference > 0:
			more += difference
			grown = append(grown, name)
		case difference < 0:
			fewer -= difference
			shrunk = append(shrunk, name)
		}
	}
	if more == fewer {
		return nil
	}
	parts := []string{fmt.Sprintf("%d planned", planned)}
	if more > 0 {
		parts = append(parts, fmt.Sprintf("plus %d worked out in the run (%s)", more, hostList(grown, manyTasks)))
	}
	if fewer > 0 {
		parts = append(parts, fmt.Sprintf("minus %d with nothing to change (%s)", fewer, hostList(shrunk, manyTasks)))
	}
	return t.beside("  ", dim, "That is "+strings.Join(parts, ", ")+".")
}
