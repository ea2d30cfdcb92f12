package replay

import "math"

// Turn is one point at which an item of a Lua parallel() continues after waiting for an operation, such as a command. If each item
// then appends to a shared list, the order of the turns decides the list. The journal records that order, and a resume repeats it.
type Turn struct {
	log *Log
	id  string
	// Position is its place in that order, or Unordered.
	Position int
}

// Unordered is the position of a turn that no earlier process has recorded.
const Unordered = math.MaxInt

// NextTurn returns the next turn of the item that runs in s. label names the operation for which the item waits. The ID depends
// only on the scope, the label and how often the scope has used that label, so a resume computes the same ID.
func (s *Scope) NextTurn(label string) Turn {
	s.mu.Lock()
	key, _ := s.nextKey(s.name, "turn "+label)
	s.mu.Unlock()
	t := Turn{log: s.Log, id: s.digest([]string{s.name, key})[:12], Position: Unordered}
	if position, recorded := s.past.turnPositions[t.id]; recorded {
		t.Position = position
	}
	return t
}

// Take records that the item continues now. The turn is written to the journal with the next entries.
func (t Turn) Take() {
	l := t.log
	l.mu.Lock()
	defer l.mu.Unlock()
	isNew := t.Position == Unordered
	if isNew && l.IsRecording() && len(l.parallelOrder) < maxPending {
		l.parallelOrder = append(l.parallelOrder, t.id)
	}
}
