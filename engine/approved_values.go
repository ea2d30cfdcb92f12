package engine

import (
	"errors"
	"path"
	"reflect"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// Suppose that a user approves a plan that copies a local file to /etc/motd, and somebody edits that file before the run
// reaches the task. The run would make a change with the approved ID, but with a content that the user has never seen.
//
// This file fails such a task as stale. It compares first the task's arguments, and then the content of each change.
// It applies only to general-purpose modules, such as those for files and commands, and only if the plan was certain.
//
// Some values differ by nature, such as the current time. With volatile = true on the read, the plans of the tasks that use it
// become conditional, so that the approval covers other values too. The error about a stale plan advises that setting.

// rejectChangedValues compares the run's arguments and changes with hp, the task's approved plan for the host. The error
// omits the values of arguments, because they may be secret.
func (n *node) rejectChangedValues(hp *HostPlan, args any, changes []module.Change) error {
	if hp == nil || len(changes) == 0 || !hp.hasCertainValues() {
		return nil
	}
	stale := &StaleError{inRun: true}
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
			return &StaleError{inRun: true, Differences: []string{"the plan showed a different content: " + c.Summary}}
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
		return c.Text() + withheldText(c)
	case h.footprint.Writes == traits.Listed: // a task that writes the files which it names
		unmasked := actual(c)
		content, _ := fieldsOf(unmasked.After)["content"].(string)
		return content
	}
	return ""
}

// withheldText is the script that a change has among its inputs, because the plan must not show it.
func withheldText(c module.Change) (text string) {
	inputs, _ := c.Inputs.([]any)
	for _, input := range inputs {
		if hidden, ok := input.(secret.String); ok {
			text += hidden.Reveal()
		}
	}
	return text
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

// markVolatile is called for each task in order, with the task's plan for one host.
func (p *planner) markVolatile(n *node, hp *HostPlan) {
	p.rememberIfRead(n, hp)
	if !p.hasReads.Load() { // There is no read that the task could use.
		return
	}
	for _, used := range n.referencedResults() {
		_, usesRead := p.reads.Load(used.Path)
		_, usesVolatileRead := p.volatile.Load(used.Path)
		if usesVolatileRead {
			p.markUseOfVolatileRead(n, hp, used)
		} else if usesRead && hp.mayAcceptOtherValues() {
			// If the plan turns out stale, the error suggests declaring this read as volatile.
			hp.possiblyVolatileReads = lists.AppendNew(hp.possiblyVolatileReads, path.Base(used.Path))
		}
	}
}

func (p *planner) rememberIfRead(n *node, hp *HostPlan) {
	if isRead(hp.footprint) {
		p.reads.Store(n.task.Path, true)
		p.hasReads.Store(true)
	}
	if hp.footprint.Volatile {
		p.volatile.Store(n.task.Path, true)
	}
}

func (p *planner) markUseOfVolatileRead(n *node, hp *HostPlan, read Ref) {
	switch {
	case isRead(hp.footprint):
		// A read with volatile arguments is volatile itself.
		p.volatile.Store(n.task.Path, true)
	case hp.isDeferred():
		// The task is planned only in the run. The changes that it would make now are hidden from the user, but a saved plan
		// compares them. They would differ every time, so drop them.
		hp.deferredChanges = nil
	case hp.mayAcceptOtherValues():
		hp.usesVolatileRead = true
		hp.showAsReadInRun(read)
	}
}

// mayAcceptOtherValues reports whether the plan has changes that are harmless or hidden. A dangerous change, such as a deletion,
// must be exactly the one that the user has seen.
func (h *HostPlan) mayAcceptOtherValues() bool {
	return h.listsOnlyHarmlessChanges() || len(h.deferredChanges) > 0
}

func (h *HostPlan) listsOnlyHarmlessChanges() bool {
	return len(h.Changes) > 0 && !slices.ContainsFunc(h.Changes, isDangerous)
}

// showAsReadInRun makes the plan conditional, so that its approval covers other values.
func (h *HostPlan) showAsReadInRun(read Ref) {
	if !h.isConditional() {
		h.Condition = "with the value that task " + path.Base(read.Path) + " reads in the run"
	}
}

// markUnreviewed does the same for a task that uses any result, volatile or not, if the plan is approved in advance. Nobody has
// read the planned value then, so the run may continue with the current one.
func (p *planner) markUnreviewed(n *node, hp *HostPlan) {
	if !p.e.cfg.Unreviewed || !hp.hasCertainValues() || !hp.listsOnlyHarmlessChanges() {
		return
	}
	if used := n.referencedResults(); len(used) > 0 {
		hp.showAsReadInRun(used[0])
	}
}

// addVolatileAdvice adds the advice to err if that is a *StaleError. h is the task's plan, and may be nil.
func (h *HostPlan) addVolatileAdvice(err error) error {
	if stale, ok := errors.AsType[*StaleError](err); ok && h != nil {
		stale.Differences = append(stale.Differences, adviseVolatile(h.possiblyVolatileReads)...)
	}
	return err
}

// volatileAdvice returns the advice for the tasks whose changes differ between the saved plan p and the new plan.
func (p *Plan) volatileAdvice(now *Plan) (advice []string) {
	saved := p.changesByKey()
	for _, t := range now.Tasks {
		for _, h := range t.Hosts {
			followsAdviceAlready := h.usesVolatileRead
			if !followsAdviceAlready && h.mayDifferFromSaved(t.Step, saved) {
				advice = lists.AppendNew(advice, adviseVolatile(h.possiblyVolatileReads)...)
			}
		}
	}
	return advice
}

// mayDifferFromSaved compares each change of a task with the saved one. That includes the changes that the plan computes
// but does not show, because it leaves the task to the run.
func (h *HostPlan) mayDifferFromSaved(step string, saved map[changeKey]module.Change) bool {
	shown := withoutQuestions(h.Changes)
	for _, c := range slices.Concat(shown, h.deferredChanges) {
		if isSensitive := h.hidden[c.ID] != nil; isSensitive { // Its values are not saved, so they may differ.
			return true
		}
		was := saved[changeKey{step, h.Host, h.Item, c.ID}]
		if was.Text() != c.Text() || valueDigest(was.After) != valueDigest(c.After) {
			return true
		}
	}
	return false
}

// adviseVolatile returns one line for each read-only task whose output the stale task uses.
func adviseVolatile(readOnlyTasks []string) []string {
	return lists.Map(readOnlyTasks, func(name string) string {
		return "if task " + name + " is meant to print a different value each time, set volatile = true in that task"
	})
}
