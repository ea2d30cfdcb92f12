package engine

import (
	"cmp"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/legacy"
)

// A user may save a plan, update pxrun, and then apply the plan. pxrun plans again, and requires that the new plan has the saved
// plan's digest. But older digests depend on texts: if "no guest moves" has become "no guest migrates", they differ although the
// work is the same. This file therefore also tries the new plan with the old texts put back.
//
// It handles two older digests. Plan.Digest covers all texts of the changes. Its successor, digestWithoutWording, covers their
// values, some of which still contain phrases. Both matter only if the current digest (saved_values.go) cannot be compared.

// matchesLegacyDigests reports whether the saved plan p does the same as the new plan, now.
func (p *Plan) matchesLegacyDigests(now *Plan) bool {
	if digest := p.digestWithoutWording(); digest != "" {
		return hasFactsDigest(now, digest) || hasFactsDigest(revertKnownRewordings(now, p), digest)
	}
	return p.Digest() == now.Digest() || p.Digest() == now.wordedLike(p).Digest()
}

// hasFactsDigest compares a new plan with a saved digestWithoutWording. It also tries the sum over all values, because earlier
// releases did not leave out the volatile ones.
func hasFactsDigest(now *Plan, digest string) bool {
	return digest == now.digestWithoutWording() || digest == now.sum(changeFactsDigest)
}

// digestWithoutWording computes that digest for a new plan. For a saved plan it returns the stored one, which may be "".
func (p *Plan) digestWithoutWording() string {
	if p.isFromFile() {
		return p.factsDigest
	}
	withoutVolatileValues := p.withHosts((*HostPlan).keepComparedValues)
	return withoutVolatileValues.sum(changeFactsDigest) // sum combines the digests of all changes.
}

func changeFactsDigest(c module.Change) string { return valueDigest(legacy.Facts(c)) }

// revertKnownRewordings returns a copy of the new plan with the saved plan's texts, wherever a fixed table of reworded phrases
// explains the difference.
func revertKnownRewordings(now, saved *Plan) *Plan {
	aligned := now.alignedWith(saved) // This removes other harmless differences, such as a new task without changes.
	return aligned.mergedWith(saved, legacy.WithReleasedPhrases)
}

// wordedLike returns a copy of p with as many of the saved plan's texts as possible. Beyond the table, it guesses that texts
// which mention the same values mean the same, such as "stop vm 100" and "shut down vm 100".
func (p *Plan) wordedLike(saved *Plan) *Plan {
	return revertKnownRewordings(p, saved).mergedWith(saved, legacy.WithSavedWording)
}

// addLegacyCodes completes a plan from an older file, which has messages but no reason codes. It derives the codes from the
// messages.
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
