package engine

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/legacy"
)

// Before a saved plan is applied, pxrun makes a new plan and compares the two. This file removes harmless differences before
// that comparison (alignedWith), and describes real differences for the error message (changedDetails).
//
// Values from a volatile read, such as the current time, differ in every plan, and are left out of the compared copy.
//
// A plan that an older release has saved has one of two older digests:
//
//   - The oldest files have only Plan.Digest, which covers all texts of the changes.
//   - Later files also have digestWithoutWording. It covers the changes' values, but some of those still contain phrases.
//
// If the update has turned "no guest moves" into "no guest migrates", either digest may differ although the work is the same.
// So the new plan gets two tries: first as it is, and then with the old texts put back.

// alignedWith returns a copy of the new plan p that agrees with the saved plan wherever versions of pxrun may differ without
// affecting the approval. It aligns each change, and drops the tasks without changes that the saved plan lacks.
//
// The comparison cannot simply ignore such details. It uses the saved digest, which covers them, and which cannot be
// recomputed from a file whose secrets are redacted.
func (p *Plan) alignedWith(saved *Plan) *Plan {
	aligned := p.mergedWith(saved, alignChange)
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

// mergedWith copies p, and merges each change with the matching change of the saved plan, or with a zero change if
// there is none.
func (p *Plan) mergedWith(saved *Plan, merge func(now, saved module.Change) module.Change) *Plan {
	savedChanges := saved.changesByKey()
	merged := *p
	merged.digest = "" // It must be computed again.
	merged.Tasks = nil
	for _, t := range p.Tasks {
		t.Hosts = slices.Clone(t.Hosts)
		for i := range t.Hosts {
			h := &t.Hosts[i]
			h.Changes = slices.Clone(h.Changes)
			for j, c := range h.Changes {
				h.Changes[j] = merge(c, savedChanges[changeKey{t.Step, h.Host, h.Item, c.ID}])
			}
		}
		merged.Tasks = append(merged.Tasks, t)
	}
	return &merged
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

// planValues is a digest of what a plan does, independent of the wording of its messages. A saved plan is stale if a
// new plan has a different digest.
//
// A plan does not show the values of a sensitive task. The digest must cover these hidden values too, without revealing them,
// so it is then made with the controller's secret key (Config.PlanKey).
type planValues struct {
	// ValuesDigest is empty in the files of earlier releases, and if a plan has hidden values but no key.
	ValuesDigest string `json:"values_digest,omitempty"`
	// KeyID identifies the key of a digest that covers the hidden values of sensitive tasks.
	KeyID string `json:"values_key_id,omitempty"`
}

// canCompare reports whether different digests mean different plans. That is not so if they have different keys.
func (v planValues) canCompare(other planValues) bool {
	return v.ValuesDigest != "" && other.ValuesDigest != "" && v.KeyID == other.KeyID
}

// isFromFile relies on the field digest being set only when a plan is loaded.
func (p *Plan) isFromFile() bool { return p.digest != "" }

// values returns the stored digest of a saved plan, or computes that of a new plan.
func (p *Plan) values() planValues {
	if p.isFromFile() {
		return p.savedValues
	}
	hasHidden := false
	compared := p.withEditedHostPlans(func(h *HostPlan) { // This edits a copy of the plan.
		hasHidden = hasHidden || len(h.hidden) > 0
		h.Changes = h.withHiddenValues(h.Changes)
		h.deferredChanges = h.withHiddenValues(h.deferredChanges) // the likely changes of a deferred task
		h.keepComparedValues()                                    // Drop the values that differ every time.
	})
	digest := compared.sum(changeValuesDigest)
	switch {
	case !hasHidden:
		return planValues{ValuesDigest: digest}
	case len(p.key) == 0: // a plain digest would let a reader of the file test guesses
		return planValues{}
	}
	return planValues{ValuesDigest: keyedDigest(p.key, "plan values "+digest), KeyID: keyedDigest(p.key, "plan key ID")}
}

func keyedDigest(key []byte, text string) string {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return hex.EncodeToString(mac.Sum(nil))
}

// changeValuesDigest covers what a change does. The order of the values is part of the stored format.
func changeValuesDigest(c module.Change) string {
	values := []any{c.ID, c.Host, c.Action, c.Risk, c.Predicted != "", c.Repair, c.Final != "", c.Imperative, c.Group, c.Hook}
	texts := []string{c.Summary, c.Final}
	if c.Undo != nil {
		values = append(values, c.Undo.Host)
		texts = append(texts, c.Undo.Summary)
	}
	// Facts are the values that a change's texts mention. A module of the site or of a third party may not list them, so its
	// texts are covered instead.
	if c.Facts == nil {
		var noFacts any
		return valueDigest(append(values, c.Before, c.After, noFacts, texts))
	}
	keys := legacy.ProseKeys(c) // the keys of Before and After that hold explanations
	return valueDigest(append(values, withoutProse(c.Before, keys), withoutProse(c.After, keys), c.Facts))
}

// withoutProse copies Before or After, and empties the explanations under the given keys.
func withoutProse(values any, keys []string) any {
	if len(keys) == 0 {
		return values
	}
	fields := fieldsOf(values)
	for _, key := range keys {
		if _, isText := fields[key].(string); isText {
			fields[key] = ""
		}
	}
	return fields
}

// hiddenValues are what the plan does not show of a change of a sensitive task.
type hiddenValues struct {
	before, after any
	facts         []any
}

// keepHiddenValues remembers the values that node.shown removes from changes.
func (h *HostPlan) keepHiddenValues(n *node, changes []module.Change) {
	if !n.task.Sensitive {
		return
	}
	if h.hidden == nil {
		h.hidden = map[string]*hiddenValues{}
	}
	for _, c := range withoutQuestions(changes) {
		h.hidden[c.ID] = &hiddenValues{before: c.Before, after: c.After, facts: c.Facts}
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
			c.Before, c.After, c.Facts = v.before, v.after, v.facts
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

// matchesLegacyDigests reports whether newPlan does the same as p, the saved plan.
func (p *Plan) matchesLegacyDigests(newPlan *Plan) bool {
	savedDigest := p.digestWithoutWording()
	if hasOnlyOldestDigest := savedDigest == ""; hasOnlyOldestDigest {
		return p.Digest() == newPlan.Digest() || p.Digest() == newPlan.wordedLike(p).Digest()
	}
	return newPlan.hasDigestWithoutWording(savedDigest) || newPlan.withOldPhrases(p).hasDigestWithoutWording(savedDigest)
}

// withOldPhrases returns a copy of p with the saved plan's texts, wherever a fixed table of reworded phrases explains the
// difference.
func (p *Plan) withOldPhrases(saved *Plan) *Plan {
	aligned := p.alignedWith(saved) // This removes other harmless differences, such as a new task without changes.
	return aligned.mergedWith(saved, legacy.WithReleasedPhrases)
}

// wordedLike goes further than withOldPhrases. It also takes the saved plan's text if both texts mention the same values, as
// "stop vm 100" and "shut down vm 100" do.
func (p *Plan) wordedLike(saved *Plan) *Plan {
	return p.withOldPhrases(saved).mergedWith(saved, legacy.WithSavedWording)
}

// digestWithoutWording hashes the values of the plan's changes, except the volatile ones, which may differ in every plan.
// For a saved plan it returns the digest from the file, or "" if the file has none.
func (p *Plan) digestWithoutWording() string {
	if p.isFromFile() {
		return p.factsDigest
	}
	withoutVolatileValues := p.withEditedHostPlans((*HostPlan).keepComparedValues)
	return withoutVolatileValues.legacyDigestOfAllValues()
}

// hasDigestWithoutWording also accepts the first form of that digest, which included the volatile values.
func (p *Plan) hasDigestWithoutWording(digest string) bool {
	return digest == p.digestWithoutWording() || digest == p.legacyDigestOfAllValues()
}

func (p *Plan) legacyDigestOfAllValues() string {
	digestOfChange := func(c module.Change) string { return valueDigest(legacy.FactsDigestInput(c)) }
	return p.sum(digestOfChange)
}

// addLegacyCodes fills another gap in older files. They say only in words why a task is skipped or refused, whereas a current
// plan also has a code for each reason. The codes are derived from those words.
func (p *Plan) addLegacyCodes() {
	for i := range p.Tasks {
		t := &p.Tasks[i]
		t.Code = cmp.Or(t.Code, legacy.TaskCode(t.Deferred, t.Skipped, ""))
		for j := range t.Hosts {
			h := &t.Hosts[j]
			h.Code = cmp.Or(h.Code, legacy.TaskCode(h.Deferred, h.Skipped, h.Condition))
			legacy.AddRefusalCodes(h.Refused)
		}
	}
	for _, b := range p.Blocks {
		legacy.AddRefusalCodes(b.Refused)
	}
	legacy.AddFindingCodes(p.Findings)
}
