package secret

import "slices"

// maxReach bounds how much is held back at a cut. Of a longer secret only its pieces are recognized there.
const maxReach = 128 << 10

// Cut returns the last position up to at where a text can be cut without splitting a secret, including one that
// continues after the text's end. It is 0 if more text must come first. A nil Redactor knows no secrets.
func (r *Redactor) Cut(text []byte, at int) int {
	if r == nil || r.Empty() {
		return at
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	reach := r.all.reach()
	safe := min(at, len(text)-reach)
	for whole := string(text); safe > 0; {
		from, _, split := r.all.across(whole, safe, r.public)
		if !split {
			return safe
		}
		safe = from
	}
	if len(text) > at+3*maxReach { // the text is nothing but overlapping secrets, and must not be held without end
		return at
	}
	return 0
}

// Join puts the start and the end of a text together whose middle is lost. It also leaves out what may be a part of a
// secret on both sides of the gap, and returns how many bytes that are.
func (r *Redactor) Join(head, tail []byte) (joined []byte, dropped int64) {
	keep, skip := r.Cut(head, len(head)), 0
	if r != nil && !r.Empty() {
		r.mu.RLock()
		defer r.mu.RUnlock()
		skip = min(r.all.reach(), len(tail))
		for whole, split := string(tail), true; split; {
			_, skip, split = r.all.across(whole, skip, r.public)
		}
	}
	return slices.Concat(head[:keep], tail[skip:]), int64(len(head) - keep + skip)
}

// reach is how far a match can extend.
func (m *matcher) reach() int { return min(m.longest, maxReach) }

// across finds the first match that a cut at a position would split. Without one, from and to are the position.
func (m *matcher) across(text string, at int, public map[string]bool) (from, to int, found bool) {
	for i := max(at-m.reach(), 0); i < at; i++ {
		if n := m.match(text, i, public); i+n > at {
			return i, i + n, true
		}
	}
	return at, at, false
}
