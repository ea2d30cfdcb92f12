package replay

import "slices"

// When a failed Lua runbook is resumed, pxrun first reviews the failure: it decides which calls must run again, and writes that
// decision to the journal. Older releases wrote no review, so their journals can look like this:
//
//	position 1  the script's step "copy" mounts a disk
//	position 2  that step raises an error without an evident cause (UnexplainedError)
//	position 3  the run fails (p.failedAt)
//	position 4  the resume begins a change
//
// Those releases always started such a step over. This file supplies their unwritten decision while the journal is read.

// applyLegacyResume is called for each change in the journal. It acts only if the review is missing, as at position 4.
func (p *past) applyLegacyResume() {
	if !p.hasUnreviewedFailure() {
		return
	}
	precedesFailure := func(position int) bool { return position < p.failedAt }
	for _, position := range p.errorPositions {
		if e := p.entries[position]; e.Kind == UnexplainedError && precedesFailure(position) {
			p.restartLegacyScope(e.Scope)
		}
	}
	// The failure now counts as reviewed, so its errors need no further decision.
	p.reviewedUpTo = p.failedAt
	p.errorPositions = slices.DeleteFunc(p.errorPositions, precedesFailure)
}

// restartLegacyScope marks the calls that a part of the script made before the failure, so that they no longer count as done.
func (p *past) restartLegacyScope(scope string) {
	for _, call := range p.callAt[:p.failedAt] { // call is nil at the positions of other entries.
		if call != nil && p.restartsWith(call.Scope, scope) {
			call.invalidated = true
		}
	}
}
