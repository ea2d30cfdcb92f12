package engine

import (
	"cmp"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/legacy"
)

// A user may save a plan, update pxrun, and then apply the plan. pxrun plans again, and requires that the new plan has the same
// digest as the saved one. This file makes that comparison for the files of older releases, which have one of two older digests:
//
//   - The oldest files have only Plan.Digest, which covers all texts of the changes.
//   - Later files also have digestWithoutWording. It covers the changes' values, but some of those still contain phrases.
//
// If the update has turned "no guest moves" into "no guest migrates", either digest may differ although the work is the same.
// So the new plan gets two tries: first as it is, and then with the old texts put back.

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
