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

// discardPending removes and returns the entries from an index on. They belong to a failed attempt of wait().
func (s *Scope) discardPending(from int) (discarded []pendingEntry) {
	if from >= len(s.pending) {
		return nil
	}
	for _, e := range s.pending[from:] {
		if e.Kind == FileKept {
			continue // not a read, but a write that was skipped to keep the user's file; its key is not reused
		}
		s.uncount(e.Entry)
		s.pendingSize -= len(e.Value)
		discarded = append(discarded, e)
	}
	s.pending = s.pending[:from]
	return discarded
}

// uncount frees a discarded entry's key ("DIGEST#N" for the Nth equal call), so that keys do not depend on the number of attempts.
func (s *Scope) uncount(e Entry) {
	if !e.isEarlyRead() {
		s.callCounts[address{e.Scope, e.address().digest()}]--
	}
}
