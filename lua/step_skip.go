package lua

import (
	"cmp"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"reflect"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	lua "github.com/yuin/gopher-lua"
)

// A resume skips a step that it cannot replay, but only if the rest of the script cannot tell. This file decides that from what the
// first run has observed (see observe.go), and restores the guests that the step has updated.
//
// Nothing was observed if an older release ran the step, or if the step's code has been edited since. The user is then asked.

// observedStep is the stored form of a step's observation.
type observedStep struct {
	ChangedAt string `json:"changed_at,omitempty"` // "" if the step changed no outer variable
	Guests    []int  `json:"guests,omitempty"`
	// Code has the fingerprint of each function that ran, with the number of equal functions. An edit of one of them alters that number.
	Code map[uint32]int `json:"code,omitempty"`
}

func (o *observation) stored() string {
	step := observedStep{ChangedAt: o.changedAt, Guests: slices.Sorted(maps.Keys(o.guests)), Code: map[uint32]int{}}
	for p := range o.functions {
		code := fingerprint(p)
		step.Code[code] = max(o.session.loadedCode[code], 1)
	}
	text, _ := json.Marshal(step) //nolint:errchkjson // plain data
	return string(text)
}

// fingerprint identifies the code of a function, wherever it is in its file.
func fingerprint(p *lua.FunctionProto) uint32 {
	return crc32.ChecksumIEEE(fmt.Append(nil, p.Code, p.Constants, p.NumParameters, p.DbgUpvalues))
}

// noteLoaded adds the functions of a file to s.loadedCode.
func (s *session) noteLoaded(p *lua.FunctionProto) {
	if isRunbook := s.root != nil; isRunbook {
		s.loadedCode[fingerprint(p)]++
		for _, inner := range p.FunctionPrototypes {
			s.noteLoaded(inner)
		}
	}
}

// outerChange is what skipping a step would lose.
type outerChange struct {
	place     string        // where the step changes an outer variable, or ""
	guests    []*lua.LTable // the outer guests whose methods the step may have called
	isUnknown bool          // no run has observed the present code of the step
}

// outerChangeOf is called after the replay of a step has failed. replayed has observed that replay.
func (s *session) outerChangeOf(f *lua.LFunction, scope *replay.Scope, replayed *observation) outerChange {
	var first observedStep
	isObserved := json.Unmarshal([]byte(scope.Observed()), &first) == nil
	isSameCode := f.IsG || first.Code[fingerprint(f.Proto)] > 0
	for code, count := range first.Code {
		isSameCode = isSameCode && s.loadedCode[code] == count // or else edited, or in a file that the replay has not loaded
	}
	change := outerChange{place: cmp.Or(first.ChangedAt, replayed.changedAt), isUnknown: !isObserved || !isSameCode}
	if change.place != "" || (isObserved && len(first.Guests) == 0) {
		return change
	}
	reached := s.reachableFrom(f)
	for guest := range s.guests {
		if reached[guest] && (!isObserved || slices.Contains(first.Guests, s.guestID(guest))) {
			change.guests = append(change.guests, guest.(*lua.LTable))
		}
	}
	for _, id := range first.Guests {
		if !slices.ContainsFunc(change.guests, func(guest *lua.LTable) bool { return s.guestID(guest) == id }) {
			change.place = s.currentPlace(replayed.thread) // the step got the guest in a way that cannot be followed
		}
	}
	return change
}

func (s *session) currentPlace(l *lua.LState) string { return placeOf(s.currentLine(l)) }

// restoreGuestFields updates guests as the method calls of a skipped step did. Otherwise g.node and g.host would still be
// the node from before a g:migrate in that step. It returns false if the script has several tables for an updated guest, because
// the record does not say which of them the step has used.
func (s *session) restoreGuestFields(l *lua.LState, step *replay.Scope, guests []*lua.LTable) bool {
	if len(guests) == 0 {
		return true
	}
	for _, result := range step.RecordedResults() {
		var stored storedResults
		if json.Unmarshal([]byte(result), &stored) != nil || stored.Guest == nil {
			continue // The result is lost, or does not come from a guest's method.
		}
		id := decodeGuestFields(stored.Guest)["id"]
		tables := lists.Filter(guests, func(guest *lua.LTable) bool { return s.guestID(guest) == id })
		for _, guest := range tables {
			s.must(l, s.attachGuest(guest, stored.Guest))
			if len(tables) > 1 && s.hasEditedField(l, guest) {
				return false
			}
			s.refreshGuestFields(l, guest)
		}
	}
	return true
}

// hasEditedField reports whether the script has altered a field that the guest's methods overwrite, as in g.status = "todo".
func (s *session) hasEditedField(l *lua.LState, guest *lua.LTable) bool {
	for name, field := range s.guests[guest].visibleFields() {
		inScript, err := s.lua(l, field) // Converting both ways gives the field the same Go types as the script's value.
		s.must(l, err)
		original, err := s.value(inScript)
		s.must(l, err)
		present, err := s.value(guest.RawGetString(name))
		if err != nil || !reflect.DeepEqual(present, original) {
			return true
		}
	}
	return false
}
