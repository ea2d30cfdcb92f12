package lua

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

// Before a resume, package replay asks what each recorded read would return now: its present "answer". A list of guests
// cannot simply be read again, because the resume must work on the same guests. This file instead updates the recorded
// list with what other people have changed, such as a new tag, so that replay can see whether the script would react.
//
// In the recorded JSON, a list is {"items": [...]}, and a guest has its fields twice:
//
//	{"pairs": ["id", 100, "name", "web"], "guest": {"id": 100, "name": "web"}}
//
// "pairs" has the keys and values of the Lua table that the script sees, and is updated. "guest" keeps the fields from the
// original read, because verifyGuests compares them with the cluster.

// selectingFields are the fields by which scripts typically filter guests. The status is omitted, because a guest's
// methods check it themselves.
var selectingFields = []string{"name", "tags", "pool", "template"}

// currentGuestsAnswer returns the recorded result of cluster:guests or cluster:guest, updated with the fields that
// somebody has changed since the run failed. The answer is empty if the record or the cluster cannot be read.
func (s *session) currentGuestsAnswer(l *lua.LState, text string) replay.Answer {
	var stored storedResults
	if json.Unmarshal([]byte(text), &stored) != nil || s.environment().Cluster == nil || s.loadGuestStates() != nil {
		return replay.Answer{}
	}
	for _, item := range unwrapStoredList(stored.Values) {
		table, _ := item.(map[string]any)
		if fields, isGuest := table["guest"].(map[string]any); isGuest {
			s.guestChecks.updateFields(table, decodeGuestFields(fields), s.root) // edits stored in place
		}
	}
	var noArguments []Value
	answer := s.answerFromStored(l, noArguments, stored.text())
	// Package replay also asks for answers when a run stops, to store them in the journal. That is not needed for guests,
	// because recordGuestsAtFailure saves their state.
	answer.DoNotRecord = true
	return answer
}

// unwrapStoredList returns the items if the stored results are a single list, as those of cluster:guests are.
// Otherwise it returns the results themselves.
func unwrapStoredList(results []any) []any {
	if len(results) != 1 {
		return results
	}
	list, _ := results[0].(map[string]any)
	if list["items"] == nil {
		return results
	}
	items, _ := list["items"].([]any)
	return items
}

// updateFields writes the selectingFields that have changed since the failure into table, a guest in the recorded JSON.
// selected has the guest's fields from the original read, and root has the record of the run's changes.
func (c *guestChecks) updateFields(table map[string]any, selected map[string]Value, root *replay.Scope) {
	id := selected["id"].(int)
	before, now := c.atFailure[id], c.now[id]
	if before == nil && !root.ChangesOfGuest(id).Direct {
		before = selected // nothing was saved at the failure, but no task or method of the run has changed the guest
	}
	if before == nil || now == nil {
		return // the difference may be the work of the run, or the guest was deleted
	}
	pairs, _ := table["pairs"].([]any)
	for i := 1; i < len(pairs); i += 2 {
		key := fmt.Sprint(pairs[i-1])
		if !slices.Contains(selectingFields, key) || now[key] == nil || fmt.Sprint(before[key]) == fmt.Sprint(now[key]) {
			continue
		}
		if list, isList := pairs[i].(map[string]any); isList { // such as the tags: {"items": [...]}
			list["items"] = now[key]
		} else {
			pairs[i] = now[key]
		}
	}
}
