package engine

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/legacy"
)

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
