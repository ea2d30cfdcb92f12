package engine

import (
	"reflect"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// Suppose that a user approves a plan that copies a local file to /etc/motd, and somebody edits that file before the run
// reaches the task. The run would make a change with the approved ID, but with a content that the user has never seen.
//
// This file fails such a task (node) as stale. It compares first the task's arguments, and then the content of each change.
// It applies only to general-purpose modules, such as those for files and commands, and only if the plan was certain.

// rejectChangedValues compares the run's arguments and changes with hp, the task's approved plan for the host. The error
// omits the values of arguments, because they may be secret.
func (n *node) rejectChangedValues(hp *HostPlan, args any, changes []module.Change) error {
	if hp == nil || len(changes) == 0 || !hp.hasCertainValues() {
		return nil
	}
	stale := &StaleError{}
	for _, name := range n.changedArguments(hp.plannedArgs, args) {
		stale.Differences = append(stale.Differences, "the argument "+name+" has a different value than in the plan")
	}
	if stale.Differences != nil {
		return stale
	}
	if n.task.Sensitive { // the plan of a sensitive task has no content to compare
		return nil
	}
	return hp.rejectChangedContent(changes)
}

// rejectChangedContent compares the run's changes with the approved changes that have the same IDs.
func (h *HostPlan) rejectChangedContent(changes []module.Change) error {
	planned := make(map[string]string, len(h.Changes))
	for _, c := range h.Changes {
		planned[c.ID] = h.contentOf(c)
	}
	for _, c := range changes {
		if was, now := planned[c.ID], h.contentOf(c); was != "" && now != "" && was != now {
			return &StaleError{Differences: []string{"the plan showed a different content: " + c.Summary}}
		}
	}
	return nil
}

// hasCertainValues reports whether the plan has promised the values that this file compares.
func (h *HostPlan) hasCertainValues() bool {
	usesGeneralModule := h.plannedArgs != nil // The plan keeps the arguments of no other module.
	return usesGeneralModule && !h.isConditional() && !h.isDeferred()
}

// contentOf returns the script or the file content of a change, or "". Both may come from a local file.
func (h *HostPlan) contentOf(c module.Change) string {
	isForecast := c.Predicted != ""
	switch {
	case isFromHook(c) || isForecast || c.Varies: // The content may legitimately differ from the plan.
		return ""
	case c.Impact.Opaque: // a command or script
		return c.Text()
	case h.footprint.Writes == traits.Listed: // a task that writes the files which it names
		unmasked := actual(c)
		content, _ := fieldsOf(unmasked.After)["content"].(string)
		return content
	}
	return ""
}

// changedArguments lists the names of the arguments that differ, sorted.
func (n *node) changedArguments(planned, now any) (names []string) {
	if reflect.DeepEqual(planned, now) {
		return nil
	}
	before := attributes(n.task.Module.Args().Encode(planned))
	for name, v := range attributes(n.task.Module.Args().Encode(now)) {
		// An argument such as changed_when has no value yet. Its expression is wrapped in what cty calls a capsule.
		isUnevaluated := v.Type().IsCapsuleType()
		if !isUnevaluated && !v.RawEquals(before[name]) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
