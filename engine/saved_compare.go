package engine

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Before a saved plan is applied, pxrun makes a new plan and compares the two in full: the texts and values of all changes.
// It compares digests, because the file's secrets are redacted. Only what differs in every plan is left out: the values from a
// volatile read, such as the current time, and the Volatile part of a summary.

// alignedWith returns a copy of the new plan p that agrees with the saved plan in the details that do not affect the approval.
// It aligns each change, and drops the tasks without changes that the saved plan lacks.
//
// The comparison cannot simply ignore such details. It uses the saved digest, which covers them, and which cannot be
// recomputed from a file whose secrets are redacted.
func (p *Plan) alignedWith(saved *Plan) *Plan {
	savedChanges := saved.changesByKey()
	aligned := p.withEditedHostPlans(func(h *HostPlan) { h.Changes = slices.Clone(h.Changes) })
	for _, t := range aligned.Tasks {
		for _, h := range t.Hosts {
			for i, c := range h.Changes {
				h.Changes[i] = alignChange(c, savedChanges[changeKey{t.Step, h.Host, h.Item, c.ID}])
			}
		}
	}
	aligned.Tasks = slices.DeleteFunc(aligned.Tasks, func(t TaskPlan) bool {
		return t.changesNothing() && !slices.ContainsFunc(saved.Tasks, func(s TaskPlan) bool { return s.Step == t.Step })
	})
	return aligned
}

// alignChange copies the harmless details of the saved change into c.
func alignChange(c, saved module.Change) module.Change {
	// If both changes are forecasts, the wording of the reason does not matter.
	if c.Predicted != "" && saved.Predicted != "" {
		c.Predicted = saved.Predicted
	}
	// The user has approved an undo's host and summary, but not the command that implements it.
	if c.Undo != nil && saved.Undo != nil {
		undo := *saved.Undo
		undo.Host, undo.Summary = c.Undo.Host, c.Undo.Summary
		c.Undo = &undo
	}
	// Which pending undos a change settles is only bookkeeping.
	c.Undoes = saved.Undoes
	// The approval covers a change that has lost its risk, such as the removal of a package whose service has stopped since.
	c.Risk = cmp.Or(c.Risk, saved.Risk)
	return c
}

// changesNothing reports whether a task is OK or skipped on all hosts, and its plan is not deferred to the run.
func (t TaskPlan) changesNothing() bool {
	return t.Deferred == "" && !slices.ContainsFunc(t.Hosts, func(h HostPlan) bool {
		h.Changes = withoutQuestions(h.Changes) // h is a copy.
		return h.status() != event.OK && h.status() != event.Skipped
	})
}

type changeKey struct{ step, host, item, id string }

func (p *Plan) changesByKey() map[changeKey]module.Change {
	all := map[changeKey]module.Change{}
	for _, t := range p.Tasks {
		for _, h := range t.Hosts {
			for _, c := range withoutQuestions(h.Changes) {
				all[changeKey{t.Step, h.Host, h.Item, c.ID}] = c
			}
		}
	}
	return all
}

// changedDetails says how each change of the saved plan p differs in the new plan, since its summary may not show that.
// It prints no values: they may be secret.
func (p *Plan) changedDetails(now *Plan) (lines []string) {
	saved := p.changesByKey()
	for key, c := range now.changesByKey() {
		if was, ok := saved[key]; ok && changeDigest(was) != changeDigest(c) {
			lines = append(lines, fmt.Sprintf("%s on %s: %s: %s", key.step, c.Host, c.Summary, changedDetail(was, c)))
		}
	}
	slices.Sort(lines)
	return lines
}

func changedDetail(was, now module.Change) string {
	differ := func(a, b any) bool { return valueDigest(a) != valueDigest(b) }
	switch {
	case differ(was.Before, now.Before):
		return "the current state is different"
	case differ(was.After, now.After):
		return "the result is different"
	case was.Risk != now.Risk:
		return "the risk is different"
	case differ(was.Undo, now.Undo):
		return "the change is reverted differently"
	}
	return "the change is applied differently"
}

// planDigests identify what a plan does. A saved plan is stale if a new plan has other digests.
type planDigests struct {
	// ChangesDigest covers everything but the hidden values of sensitive tasks. The files of earlier releases lack it.
	ChangesDigest string `json:"changes_digest,omitempty"`
	// ValuesDigest covers the hidden values too. It is made with the controller's secret key (Config.PlanKey), because a plain
	// digest would let a reader of the file test guesses. KeyID identifies that key, and is empty without such a digest.
	ValuesDigest string `json:"values_digest,omitempty"`
	KeyID        string `json:"values_key_id,omitempty"`
}

// digests returns the stored digests of a saved plan, or computes those of a new plan.
func (p *Plan) digests() planDigests {
	if isFromFile := p.digest != ""; isFromFile {
		return p.savedDigests
	}
	d := planDigests{ChangesDigest: p.withEditedHostPlans((*HostPlan).keepComparedValues).sum(comparedDigest)}
	hasHidden := false
	revealed := p.withEditedHostPlans(func(h *HostPlan) {
		hasHidden = hasHidden || len(h.hidden) > 0
		h.Changes, h.deferredChanges = h.withHiddenValues(h.Changes), h.withHiddenValues(h.deferredChanges)
		h.keepComparedValues()
	})
	if hasHidden && len(p.key) > 0 {
		d.ValuesDigest, d.KeyID = keyedDigest(p.key, "plan values "+revealed.sum(comparedDigest)), keyedDigest(p.key, "plan key ID")
	}
	return d
}

// matches reports whether a new plan does the same as the saved plan p.
func (p *Plan) matches(now *Plan) bool {
	saved, current := p.digests(), now.digests()
	// Another state folder has another key. Sensitive tasks are then compared only by what the plan shows.
	if saved.KeyID != "" && saved.KeyID == current.KeyID && saved.ValuesDigest != current.ValuesDigest {
		return false
	}
	if saved.ChangesDigest == "" {
		return p.Digest() == now.Digest() && p.showsAllOf(now)
	}
	return saved.ChangesDigest == current.ChangesDigest
}

// showsAllOf reports whether the new plan depends on nothing but what p shows. That is all that Plan.Digest covers.
func (p *Plan) showsAllOf(now *Plan) bool {
	saved := p.changesByKey()
	for _, t := range now.Tasks {
		for _, h := range t.Hosts {
			inputsMayDiffer := func(c module.Change) bool {
				return c.Inputs != nil && (len(h.possiblyVolatileReads) > 0 || c.Text() != saved[changeKey{t.Step, h.Host, h.Item, c.ID}].Text())
			}
			if len(h.deferredChanges) > 0 || (h.isConditional() && !p.Conditional) || slices.ContainsFunc(h.Changes, inputsMayDiffer) {
				return false
			}
		}
	}
	return true
}

// comparedDigest leaves out what alignChange does too. Alignment alone would not do, because it needs the same paths of tasks,
// and cannot see the changes of a deferred task.
func comparedDigest(c module.Change) string {
	c.Summary = strings.Replace(c.Summary, c.Volatile, "", 1)
	isForecast := c.Predicted != ""
	c.Predicted, c.Undoes = "", nil
	if c.Undo != nil {
		c.Undo = &module.Undo{Host: c.Undo.Host, Summary: c.Undo.Summary}
	}
	return valueDigest([]any{changeDigest(c), isForecast, c.Inputs})
}

func keyedDigest(key []byte, text string) string {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return hex.EncodeToString(mac.Sum(nil))
}

// hiddenValues are what the plan does not show of a change of a sensitive task.
type hiddenValues struct{ before, after, inputs any }

// keepHiddenValues remembers the values that node.shown removes from changes.
func (h *HostPlan) keepHiddenValues(n *node, changes []module.Change) {
	if !n.task.Sensitive {
		return
	}
	if h.hidden == nil {
		h.hidden = map[string]*hiddenValues{}
	}
	for _, c := range withoutQuestions(changes) {
		h.hidden[c.ID] = &hiddenValues{before: c.Before, after: c.After, inputs: c.Inputs}
	}
}

func (h *HostPlan) withHiddenValues(changes []module.Change) []module.Change {
	if len(h.hidden) == 0 {
		return changes
	}
	changes = slices.Clone(changes)
	for i := range changes {
		c := &changes[i]
		if v := h.hidden[c.ID]; v != nil {
			c.Before, c.After, c.Inputs = v.before, v.after, v.inputs
		}
	}
	return changes
}

// withEditedHostPlans returns a copy of the plan, in which edit has been applied to the plan of each task on each host.
func (p *Plan) withEditedHostPlans(edit func(*HostPlan)) *Plan {
	edited := *p
	edited.Tasks = slices.Clone(p.Tasks)
	for i := range edited.Tasks {
		hosts := slices.Clone(edited.Tasks[i].Hosts)
		for j := range hosts {
			edit(&hosts[j])
		}
		edited.Tasks[i].Hosts = hosts
	}
	return &edited
}

// keepComparedValues replaces h.Changes with what must be equal in both plans.
func (h *HostPlan) keepComparedValues() {
	if h.usesVolatileRead {
		realChanges := withoutQuestions(h.Changes) // A plan also lists a question to the user as a change.
		h.Changes = lists.Map(realChanges, withoutVolatileFields)
		return
	}
	// A task that is planned only during the run shows no changes. Its deferredChanges are those that it would make now.
	h.Changes = slices.Concat(h.Changes, h.deferredChanges)
}

// withoutVolatileFields keeps the place and kind of a change, and the old value. The entry for a task's before or after hook
// is compared in full.
func withoutVolatileFields(c module.Change) module.Change {
	if isFromHook(c) {
		return c
	}
	return module.Change{Host: c.Host, Action: c.Action, Risk: c.Risk, Before: c.Before}
}
