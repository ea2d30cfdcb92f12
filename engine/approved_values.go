package engine

import (
	"reflect"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// rejectChangedValues returns a StaleError if the approved plan showed a task as certain, but its arguments, script or
// file content have changed since. It applies only to general-purpose modules (see usesGeneralModule). The error omits the
// values of arguments, because they may be secret.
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

// hasCertainValues reports whether the plan is neither conditional nor deferred. Only general-purpose modules have plannedArgs.
func (h *HostPlan) hasCertainValues() bool {
	return h.plannedArgs != nil && h.Condition == "" && h.Deferred == ""
}

// contentOf returns the script or the file content of a change, or "". Both may come from a local file.
func (h *HostPlan) contentOf(c module.Change) string {
	isHook := c.Hook != ""
	isForecast := c.Predicted != ""
	switch {
	case isHook || isForecast || c.Varies: // The content may legitimately differ from the plan.
		return ""
	case c.Impact.Opaque: // a command or script
		return c.Text()
	case h.footprint.Writes == traits.Listed: // a task that writes the files which it names
		content, _ := fieldsOf(actual(c).After)["content"].(string)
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
		isCondition := v.Type().IsCapsuleType() // such as changed_when, which is an expression and has no value yet
		if !isCondition && !v.RawEquals(before[name]) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
