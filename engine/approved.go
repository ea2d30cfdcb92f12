package engine

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/reasons"
)

// approved is what the plan announced, by task, host and item.
type approved map[approvedKey]*HostPlan

type approvedKey struct{ step, host, item string }

func approve(p *Plan) approved {
	a := approved{}
	for _, t := range p.Tasks {
		for i := range t.Hosts {
			h := &t.Hosts[i]
			for j := range h.Changes {
				h.Changes[j].Apply, h.Changes[j].Invalidates = nil, nil // what is done is planned anew, and this may hold on to much
			}
			a[approvedKey{t.Step, h.Host, h.Item}] = h
			if h.coversNewItems {
				a[approvedKey{t.Step, h.Host, noItemKey}] = h
			}
		}
		if t.Deferred != "" {
			a[approvedKey{step: t.Step}] = &HostPlan{Deferred: t.Deferred, Code: t.Code}
		}
	}
	return a
}

// of gives what was approved. A task that was deferred as a whole stands for all of its hosts, and a host whose items
// were not known for all of those.
func (a approved) of(step, host, item string) *HostPlan {
	if h, ok := a[approvedKey{step, host, item}]; ok {
		return h
	}
	if h := a[approvedKey{step, host, ""}]; h != nil && (h.itemsUnknown || h.isUnneededRescue) {
		return h
	}
	return a[approvedKey{step: step}]
}

// Covers reports whether an approval of h is one of these changes too.
func (h *HostPlan) Covers(changes []module.Change) bool { return h.refuse(changes) == nil }

// refuse says which of the changes nobody approved.
func (h *HostPlan) refuse(changes []module.Change) error {
	if h == nil {
		h = &HostPlan{}
	}
	isCommand := func(c module.Change) bool { return c.Imperative }
	if h.Code == reasons.DoneBefore && slices.ContainsFunc(changes, isCommand) {
		h = &HostPlan{} // The plan of the resume has shown the command as skipped, so its condition approves nothing.
	}
	if h.argumentsGuessed || (h.Deferred != "" && h.Code != reasons.SecondPlan && !h.failureDeferred) {
		return nil
	}
	known := map[string]*module.Change{}
	for i := range h.Changes {
		known[h.Changes[i].ID] = &h.Changes[i]
	}
	forecast := slices.ContainsFunc(h.Changes, func(c module.Change) bool { return c.Predicted != "" })
	stale := &StaleError{inRun: true}
	for _, c := range changes {
		was, why := known[c.ID], ""
		switch {
		case h.showsDeletion() && c.Action == module.Delete:
		case forecast || h.Condition != "" || h.failureDeferred:
			why = h.beyondForecast(was, c)
		case was == nil:
			why = "this change was not planned"
		case was.Action != c.Action || (c.Risk != module.RiskNone && was.Risk != c.Risk) || was.Final == "" && c.Final != "":
			why = fmt.Sprintf("this change was planned as %q", was.Summary)
		}
		if fields := h.unplannedFields(was, c); why == "" && h.Condition == "" && len(fields) > 0 {
			why = "the plan showed no change of " + strings.Join(fields, ", ")
		}
		if why != "" {
			stale.Differences = append(stale.Differences, why+": "+c.Summary)
		}
	}
	if stale.Differences == nil {
		return nil
	}
	return stale
}

// showsDeletion reports whether the plan announces that the task deletes what it names, in whatever state it is by then.
func (h *HostPlan) showsDeletion() bool {
	deletes := func(c module.Change) bool { return c.Action == module.Delete }
	mayGrow := h.Condition != "" && h.Code != reasons.SharedPath
	return mayGrow && h.footprint.Deletion != "" && slices.ContainsFunc(h.Changes, deletes)
}

// beyondForecast says why a forecast or a conditional plan does not cover a change; "" if it does. Both cover whatever
// is needed to reach the task's arguments, but nothing that cannot be undone. was may be nil.
func (h *HostPlan) beyondForecast(was *module.Change, c module.Change) string {
	final := func(c module.Change) bool { return c.Final != "" }
	// A module that cannot tell its changes yet announces one step with its own risk.
	placeholder := func(c module.Change) bool { return c.Action == module.Run && c.Risk == module.RiskDestructive }
	if was == nil {
		was = &module.Change{}
	}
	switch {
	case final(c) && !slices.ContainsFunc(h.Changes, final):
		return "this change cannot be undone, and was not planned"
	case c.Action == module.Delete && was.Action != module.Delete && c.Undo == nil && !c.Implied:
		return "this change is a deletion, and was not planned"
	case c.Risk == module.RiskDestructive && was.Risk != c.Risk && !slices.ContainsFunc(h.Changes, placeholder):
		return "this change is destructive, and was not planned"
	}
	return ""
}

// unplannedFields are the fields that an update changes and that the approved one, was, did not show. An update that
// was approved without any values covers all fields.
func (h *HostPlan) unplannedFields(was *module.Change, c module.Change) []string {
	if was == nil || was.Action != module.Update || c.Action != module.Update || c.Varies {
		return nil
	}
	planned, hidden := h.hiddenFields[was.ID]
	if !hidden {
		planned = changedFields(*was)
	}
	if planned == nil {
		return nil
	}
	return slices.DeleteFunc(changedFields(c), func(field string) bool { return slices.Contains(planned, field) })
}

// hide takes what must not be shown out of the changes. Of a sensitive task it keeps the names of their fields for the approval.
func (h *HostPlan) hide(n *node, secrets *secret.Redactor) {
	if n.task.Sensitive {
		h.hiddenFields = map[string][]string{}
		for _, c := range h.Changes {
			h.hiddenFields[c.ID] = changedFields(c)
		}
	}
	h.keepHiddenValues(n, h.Changes)
	h.Changes = n.shown(h.Changes, secrets)
}

// changedFields are the keys in which Before and After differ, sorted; nil if the change shows no values.
func changedFields(c module.Change) []string {
	c = actual(c)
	before, after := fieldsOf(c.Before), fieldsOf(c.After)
	if before == nil && after == nil {
		return nil
	}
	changed := []string{}
	for _, side := range []map[string]any{before, after} {
		for key := range side {
			if !reflect.DeepEqual(before[key], after[key]) {
				changed = append(changed, key)
			}
		}
	}
	slices.Sort(changed)
	return slices.Compact(changed)
}

// fieldsOf is a shown value by its JSON keys. A value that is not an object, such as the text of a file, is one field.
func fieldsOf(shown any) map[string]any {
	var plain any
	if data, err := json.Marshal(shown); err != nil || json.Unmarshal(data, &plain) != nil {
		plain = fmt.Sprint(shown)
	}
	if object, ok := plain.(map[string]any); ok || plain == nil {
		return object
	}
	return map[string]any{"content": plain}
}
