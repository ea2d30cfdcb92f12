package replay

// This file buffers the results of a Lua script's reads, so that 100 calls of host:read do not cause 100 writes to the journal.
// A resume needs a result only once a change has followed it, or its step has completed. Until then, the entry is "pending" in
// the Scope of the read. A Scope is a part of the script, such as a step. The unexported methods must be called with mu held.

// Limits of what one scope keeps between two changes.
const (
	maxPending     = 10_000
	maxPendingSize = 32 << 20
)

// addPending buffers an entry until the next change. Entries beyond the limits are dropped, so a resume repeats those reads.
func (s *Scope) addPending(e pendingEntry) {
	if len(s.pending) == 0 {
		s.pendingSize = 0 // the functions that empty the buffer do not reset its size
	}
	s.pendingSize += len(e.Value)
	if len(s.pending) < maxPending && s.pendingSize <= maxPendingSize {
		s.pending = append(s.pending, e)
	}
}

// takePending removes the pending entries of the scope and of those around it, the oldest first.
func (s *Scope) takePending() (all []pendingEntry) {
	for scope := s; scope != nil; scope = scope.outer {
		all = append(scope.pending, all...)
		scope.pending = nil
	}
	return all
}

// movePendingToOuter hands the entries of a scope that ends to the enclosing scope.
func (s *Scope) movePendingToOuter() {
	for _, e := range s.pending {
		s.outer.addPending(e)
	}
	s.pending = nil
}

// Poll is one attempt of the Lua function wait(), which repeats its reads until a condition holds.
type Poll struct {
	scope         *Scope
	pendingBefore int
}

// BeginPoll marks the place to which Discard returns.
func (s *Scope) BeginPoll() Poll {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Poll{s, len(s.pending)}
}

// Discard forgets the reads of an attempt that has failed, so that a resume replays only the last attempt.
//
// The journal identifies a call by its digest and a number, which callCounts provides by counting equal calls. Discard also
// subtracts the reads from those counts, so that the reads of the next attempt get the same numbers.
func (p Poll) Discard() {
	s := p.scope
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.pendingBefore >= len(s.pending) {
		return
	}
	for _, e := range s.pending[p.pendingBefore:] {
		if e.Kind == FileKept {
			continue // not a read, but a write that was skipped to keep the user's file; it stays counted
		}
		s.callCounts[address{e.Scope, e.address().digest()}]--
		s.pendingSize -= len(e.Value)
	}
	s.pending = s.pending[:p.pendingBefore]
}
