package engine

import (
	"cmp"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/legacy"
)

// This file keeps plans usable that older versions of pxrun have saved. A saved plan is valid if its digest equals that of a
// new plan. There are three generations of digests:
//
//  1. Plan.Digest covers the texts of the changes, so it depends on their wording.
//  2. digestWithoutWording covers their facts, of which some still contain phrases.
//  3. Plan.values is the current one (saved_values.go). This file is used if it is missing, or was made with another secret key.
//
// For the first two, the new plan is also tried in the saved plan's wording. In all methods here, p is the saved plan unless
// stated otherwise.

// addLegacyCodes derives the missing reason codes of a loaded plan from its messages.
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

// matchesLegacyDigests reports whether the new plan, now, does the same as the saved plan.
func (p *Plan) matchesLegacyDigests(now *Plan) bool {
	if p.digestWithoutWording() == "" { // generation 1
		return p.Digest() == now.Digest() || p.Digest() == now.wordedLike(p).Digest()
	}
	return p.matchesWithoutWording(now) || p.matchesWithoutWording(now.withOldPhrases(p))
}

// withOldPhrases copies the new plan p. It takes from the saved plan the details in which versions may differ, and the phrases
// that are known to have been reworded.
func (p *Plan) withOldPhrases(saved *Plan) *Plan {
	return p.alignedWith(saved).mergedWith(saved, legacy.WithReleasedPhrases)
}

// wordedLike goes further than withOldPhrases: it takes any text of the saved plan that seems to say the same.
func (p *Plan) wordedLike(saved *Plan) *Plan {
	return p.withOldPhrases(saved).mergedWith(saved, legacy.WithSavedWording)
}

func changeFactsDigest(c module.Change) string { return valueDigest(legacy.Facts(c)) }

// digestWithoutWording returns generation 2 of a saved or new plan, or "" if a saved plan has none.
func (p *Plan) digestWithoutWording() string {
	if p.isFromFile() {
		return p.factsDigest
	}
	withoutVolatileValues := p.withHosts((*HostPlan).keepComparedValues)
	return withoutVolatileValues.sum(changeFactsDigest) // sum combines the digests of all changes.
}

// matchesWithoutWording compares the digests without wording. Earlier releases included volatile values in theirs.
func (p *Plan) matchesWithoutWording(now *Plan) bool {
	saved := p.digestWithoutWording()
	return saved == now.digestWithoutWording() || saved == now.sum(changeFactsDigest)
}
