package replay

import "math"

// Turn is a point at which an item of a Lua parallel() continues after yielding to the other items. The items share
// variables, so a resume must pass these points in the recorded order.
type Turn struct {
	log *Log
	id  string
	// Position is its place in that order, or Unordered.
	Position int
}

// Unordered is the position of a turn that no earlier process has recorded.
const Unordered = math.MaxInt

// NextTurn identifies the scope's next turn with a label.
func (s *Scope) NextTurn(label string) Turn {
	s.mu.Lock()
	key, _ := s.nextKey(s.name, "turn "+label)
	s.mu.Unlock()
	t := Turn{log: s.Log, id: s.digest([]string{s.name, key})[:12], Position: Unordered}
	if position, recorded := s.past.turns[t.id]; recorded {
		t.Position = position
	}
	return t
}

// Take records that the item continues now. The turn is written to the journal with the next entries.
func (t Turn) Take() {
	l := t.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if t.Position == Unordered && l.Records() && len(l.turns) < maxPending {
		l.turns = append(l.turns, t.id)
	}
}
