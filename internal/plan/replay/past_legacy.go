package replay

import "slices"

// Suppose that a Lua runbook has failed, an older release of pxrun has resumed it, and this release resumes it again. The older
// release repeated every part ("scope") of the script that had raised an error without an evident cause, but did not record
// that decision. This file reconstructs it while the journal is read. A position is an index into the journal's entries.

// applyLegacyResume is called for each change in the journal. A present release records its review of a failure first, so a
// change that follows an unreviewed failure was made by an older one.
func (p *past) applyLegacyResume() {
	if !p.hasUnreviewedFailure() {
		return
	}
	for _, position := range p.errorPositions {
		e := p.entries[position]
		if e.Kind != UnexplainedError || position >= p.failedAt {
			continue
		}
		for _, c := range p.callAt[:p.failedAt] {
			// The failed scope was repeated with its parallel items and called runbooks, but without its inner steps.
			if c != nil && p.restartsWith(c.Scope, e.Scope) {
				c.invalidated = true
			}
		}
	}
	p.reviewedUpTo = p.failedAt
	p.errorPositions = slices.DeleteFunc(p.errorPositions, func(position int) bool { return position < p.failedAt })
}
