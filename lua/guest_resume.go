package lua

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	lua "github.com/yuin/gopher-lua"
)

// When a script is resumed, calls such as cluster():guests() are replayed: they return the result that the journal has
// recorded. This file keeps the script from acting on guests that somebody has replaced or changed since then:
//  1. When the script fails, recordGuestsAtFailure saves the state of its guests.
//  2. In the resume, checkReplayedCall collects the guests in each replayed result.
//  3. verifyGuests compares them with the saved state and the cluster, and ends the script if they differ.
//
// session.root is the record of the script's calls. Results are stored as JSON, in which a Lua table is an object with
// "items" (its list), "pairs" (its other keys and values) and, if it is a guest, "guest" (the guest's fields).

// guestReadTimeout bounds each read of the cluster's guests.
const guestReadTimeout = time.Minute

// guestsByID has the fields of guests.
type guestsByID map[int]map[string]Value

// replayedGuest is a recorded guest, with the conditions that selected it.
type replayedGuest struct{ fields, filter map[string]Value }

// guestChecks is the state of the comparison in one session.
type guestChecks struct {
	unverified []replayedGuest // replayed, but not yet compared with the cluster
	// now and atFailure are loaded once, so that the changes of this process do not count as differences.
	now, atFailure        guestsByID
	unchangedSinceFailure bool // the run has begun no change and run no undo since atFailure was saved
}

// recordGuestsAtFailure saves the state of the guests that a failed script has used. A refused resume saves nothing,
// because the next resume would take the differences for the run's own changes.
func (s *session) recordGuestsAtFailure() {
	isRunbook := s.root != nil
	allVerified := len(s.guestChecks.unverified) == 0 // false after a refused resume
	if !isRunbook || len(s.guests) == 0 || !allVerified {
		return
	}
	isResumable := s.root.IsRecording() && s.root.HasFailed() && s.root.HasEntries()
	if !isResumable || s.meter.ctx.Err() != nil || s.environment().Cluster == nil {
		return
	}
	all, err := s.readGuests()
	if err != nil {
		return // a resume also works without the saved state, which a killed run lacks too
	}
	used := guestsByID{}
	for _, g := range s.guests {
		if id, _ := g.Fields()["id"].(int); all[id] != nil {
			used[id] = all[id]
		}
	}
	if text, err := json.Marshal(used); err == nil && !s.root.IsSecret(string(text)) {
		_ = s.root.RecordGuests(s.meter.ctx, string(text)) // the run fails anyway
	}
}

// checkReplayedCall verifies the guests in the recorded result of a list or a lookup. args[1] is the filter of the list,
// or the ID or name that was looked up.
func (s *session) checkReplayedCall(l *lua.LState, name string, args []Value, stored string) {
	switch name {
	case "cluster:guests":
		s.checkStoredGuests(l, stored, args[1].(map[string]Value))
	case "cluster:guest":
		filter := map[string]Value{}
		which, isText := args[1].(string)
		if isName := isText && strings.Trim(which, "0123456789") != ""; isName { // "100" is an ID
			filter["name"] = which
		}
		s.checkStoredGuests(l, stored, filter)
	}
}

// checkStoredGuests verifies all guests in the text of storedResults.
func (s *session) checkStoredGuests(l *lua.LState, text string, filter map[string]Value) {
	var stored storedResults
	if json.Unmarshal([]byte(text), &stored) != nil || s.environment().Cluster == nil {
		return // decoding the results reports the error
	}
	for _, fields := range storedGuests(stored.Values) {
		s.guestChecks.unverified = append(s.guestChecks.unverified, replayedGuest{fields, filter})
	}
	s.verifyGuests(l, false) // not required yet, because no guest is being used
}

// storedGuests returns the fields of all guests that are nested in a stored value.
func storedGuests(stored any) (guests []map[string]Value) {
	switch stored := stored.(type) {
	case []any:
		for _, item := range stored {
			guests = append(guests, storedGuests(item)...)
		}
	case map[string]any:
		if fields, isGuest := stored["guest"].(map[string]any); isGuest {
			guests = append(guests, decodeGuestFields(fields))
		}
		guests = slices.Concat(guests, storedGuests(stored["items"]), storedGuests(stored["pairs"]))
	}
	return guests
}

// verifyGuests ends the script if a replayed guest differs. If the cluster cannot be read, the check is left to the next
// call unless it is required, because the script may be about to start the cluster. The check is required before a
// guest's method runs.
func (s *session) verifyGuests(l *lua.LState, required bool) {
	checks := &s.guestChecks
	if len(checks.unverified) == 0 {
		return
	}
	if err := s.loadGuestStates(); err != nil {
		if required {
			s.endScript(l, fmt.Errorf("cannot verify the guests that the script selected before the resume: %w", err))
		}
		return
	}
	var differences []string
	for _, g := range checks.unverified {
		id := g.fields["id"].(int)
		if checks.now[id] == nil { // a deleted guest cannot be harmed
			continue
		}
		history := guestHistory{
			selected: g.fields, atFailure: checks.atFailure[id], now: checks.now[id],
			unchangedSinceFailure: checks.unchangedSinceFailure, runChanges: s.root.ChangesOfGuest(id),
		}
		if difference := history.difference(g.filter); difference != "" {
			differences = append(differences, difference)
		}
	}
	if len(differences) > 0 {
		s.endScript(l, fmt.Errorf("the run cannot be resumed: %s. Start a new run", strings.Join(differences, "; ")))
	}
	checks.unverified = nil
}

// loadGuestStates fills guestChecks from the journal and the cluster, unless an earlier call has succeeded.
func (s *session) loadGuestStates() (err error) {
	checks := &s.guestChecks
	if checks.now != nil {
		return nil
	}
	text, unchanged := s.root.GuestsAtFailure()
	var stored map[int]map[string]any
	_ = json.Unmarshal([]byte(text), &stored) // a killed run has no such record
	checks.unchangedSinceFailure = unchanged
	checks.atFailure = guestsByID{}
	for id, fields := range stored {
		checks.atFailure[id] = decodeGuestFields(fields)
	}
	checks.now, err = s.readGuests()
	return err
}

// readGuests reads the cluster's guests. It holds the interpreter lock (session.turn) throughout, so that no other
// thread of parallel() starts a change meanwhile.
func (s *session) readGuests() (guestsByID, error) {
	ctx, cancel := context.WithTimeout(s.meter.ctx, guestReadTimeout)
	defer cancel()
	all, err := s.environment().Cluster.Guests(ctx)
	if err != nil {
		return nil, err
	}
	byID := guestsByID{}
	for _, fields := range all {
		id, _ := fields["id"].(int)
		byID[id] = fields
	}
	return byID, nil
}
