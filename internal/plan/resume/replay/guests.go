package replay

import (
	"cmp"
	"context"
	"slices"
	"strconv"
)

// Suppose that a Lua script selects the running VM 100 and fails later, and that the VM is stopped when the run is resumed.
// The resume must know whether the script or somebody else has stopped it. Package lua decides that from two pieces of
// evidence, which this file takes from the journal:
//
//  1. The state of the guests when the script failed (RecordGuests and GuestsAtFailure).
//  2. The calls of the script that may have changed a guest (ChangesOfGuest).

// GuestIdentity names a field in a guest's recorded state that scripts do not see. It distinguishes the guest from a later
// one with the same ID. Its value is the UUID of a VM, or the space-separated MAC addresses of a container.
const GuestIdentity = "_identity"

// guestsKey is the key under which the journal stores the state of the guests, as if it were the result of a call.
const guestsKey = "guests"

// RecordGuests writes the state of a failing script's guests to the journal.
func (s *Scope) RecordGuests(ctx context.Context, stateJSON string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.write(ctx, []pendingEntry{{Entry: Entry{Kind: Guests, Scope: s.name, Key: guestsKey, Value: stateJSON}}})
}

// GuestsAtFailure returns the state that an earlier process gave to RecordGuests, or "" if there is none. It also reports
// whether the run has begun no change and run no undo since then.
func (s *Scope) GuestsAtFailure() (stateJSON string, noChangeSince bool) {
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
	// Direct means that the script has called a method that changes this guest, or has run any task.
	Direct bool
	// Possible is true in the same cases, and also after any command on a host, which might have been "qm stop 100".
	Possible bool
	// Unfinished means that the last such method of the guest failed or was interrupted. It may have taken effect later.
	Unfinished bool
}

// ChangesOfGuest returns what the earlier processes may have done to the guest with an ID.
//
// Each change in the journal has a subject (On), which says what it acts on: "guest/100" for a method of that guest, a host
// for a command, and Anything for a task. lastChange maps each subject to the index of its last change in the journal.
func (l *Log) ChangesOfGuest(id int) (changes GuestChanges) {
	guest := Subject("guest/" + strconv.Itoa(id))
	for subject, last := range l.past.lastChange {
		subject = cmp.Or(subject, Anything) // older records have no subjects
		changes.Possible = changes.Possible || subject.mayAlter(guest)
		changes.Direct = changes.Direct || subject == guest || subject == Anything
		if subject == guest {
			changes.Unfinished = l.past.entries[last].Kind != ChangeDone
		}
	}
	return changes
}
