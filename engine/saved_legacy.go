package engine

import (
	"cmp"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/legacy"
)

// This file keeps plans usable that older versions of pxrun have saved. Those plans have no reason codes, and their
// digests may depend on the wording of messages.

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

// matchesLegacyDigests compares a saved plan whose digest of values is missing or has another key.
func (p *Plan) matchesLegacyDigests(now *Plan) bool {
	if p.digestWithoutWording() == "" {
		return p.Digest() == now.Digest() || p.Digest() == now.wordedLike(p).Digest()
	}
	return p.matchesWithoutWording(now) || p.matchesWithoutWording(now.alignedWith(p).mergedWith(p, legacy.WithReleasedPhrases))
}

// wordedLike copies p, with the texts of a saved plan wherever they seem to say the same.
func (p *Plan) wordedLike(saved *Plan) *Plan {
	return p.alignedWith(saved).mergedWith(saved, legacy.WithReleasedPhrases).mergedWith(saved, legacy.WithSavedWording)
}

func changeFactsDigest(c module.Change) string { return valueDigest(legacy.Facts(c)) }

// digestWithoutWording returns the plan's digest that ignores the wording of messages, or "" if a saved plan has none.
func (p *Plan) digestWithoutWording() string {
	if isFromFile := p.digest != ""; isFromFile {
		return p.factsDigest
	}
	return p.withHosts((*HostPlan).keepComparedValues).sum(changeFactsDigest)
}

// matchesWithoutWording compares the digests without wording. Earlier releases included volatile values in theirs.
func (p *Plan) matchesWithoutWording(now *Plan) bool {
	saved := p.digestWithoutWording()
	return saved == now.digestWithoutWording() || saved == now.sum(changeFactsDigest)
}
