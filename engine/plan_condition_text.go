package engine

import (
	"path"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// This file words the condition that a plan shows beside a task whose work depends on the results of earlier tasks.

// conditionText is the task's condition as a plan shows it.
func (n *node) conditionText() string {
	block := n.handlingBlocks.RescueOf()
	switch {
	case block == nil:
		return n.ownConditionText()
	case n.task.When == nil:
		return rescueCondition(block)
	}
	return rescueCondition(block) + ", and " + n.ownConditionText()
}

func (n *node) ownConditionText() string {
	if n.task.Condition == "" || n.task.Sensitive {
		return "if its condition is true"
	}
	return "if " + n.task.Condition
}

// describeAssumption is the condition of changes that were planned from likely results.
func (n *node) describeAssumption() string {
	return "based on the expected result of " + n.describeUsedTasks()
}

// describeUsedTasks names the tasks whose results the task uses.
func (n *node) describeUsedTasks() string {
	var names []string
	for _, r := range n.referencedResults() {
		names = lists.AppendNew(names, path.Base(r.Path))
	}
	if len(names) == 0 {
		return "an earlier task"
	}
	return "task " + humanize.Few(names, 3)
}
