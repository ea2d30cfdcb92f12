package replay

import (
	"context"
	"slices"
	"strconv"
)

// This file records the state in which a failed script leaves its guests. A resume uses that state to distinguish the
// run's own changes from other people's changes.

// GuestIdentity is the field of a recorded guest that has the UUID of a VM, or the MAC addresses of a container with
// spaces between them. Scripts do not see this field.
const GuestIdentity = "_identity"

// guestsKey is the key of a Guests entry.
const guestsKey = "guests"

// RecordGuests writes the state of the script's guests to the journal.
func (s *Scope) RecordGuests(ctx context.Context, value string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.write(ctx, []pendingEntry{{Entry: Entry{Kind: Guests, Scope: s.name, Key: guestsKey, Value: value}}})
}

// GuestsAtFailure returns the value that an earlier process gave to RecordGuests, or "". final reports that the run has
// changed nothing since.
func (s *Scope) GuestsAtFailure() (value string, final bool) {
	recorded := s.past.calls[address{s.name, guestsKey}]
	if recorded == nil {
		return "", false
	}
	startsChange := func(e Entry) bool { return e.Kind == ChangeBegun || e.Kind == UndoRan }
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.valueOf(recorded.Entry), !slices.ContainsFunc(s.past.entries[recorded.position:], startsChange)
}

// GuestChanges describes what the earlier processes of a run may have done to a guest.
type GuestChanges struct {
	// Possible includes commands on hosts. Direct covers only tasks and the guest's own methods.
	Possible, Direct bool
	// Unfinished means that a method of the guest failed or was interrupted, and may have taken effect later.
	Unfinished bool
}

// ChangesOfGuest returns what the earlier processes may have done to the guest with an ID.
func (l *Log) ChangesOfGuest(id int) (changes GuestChanges) {
	guest := Subject("guest/" + strconv.Itoa(id))
	for subject, last := range l.past.lastChange {
		if subject == "" { // older records have no subjects
			subject = Anything
		}
		changes.Possible = changes.Possible || subject.mayAlter(guest)
		changes.Direct = changes.Direct || subject == guest || subject == Anything // a task has the subject Anything
		if subject == guest {
			changes.Unfinished = l.past.entries[last].Kind != ChangeDone
		}
	}
	return changes
}
