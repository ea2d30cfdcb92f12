package replay

import (
	"context"
	"encoding/json"

	"github.com/pxrun/pxrun/internal/plan/followup"
)

// A Lua script can call an HCL runbook with follow-up tasks, such as a restart after a new config file. The engine writes notes
// that say which follow-ups are due and which are complete. The script's log keeps these notes until the call has finished.

// RecordFollowUpNotes writes notes to the journal.
func (c *Call) RecordFollowUpNotes(ctx context.Context, notes []followup.Note) error {
	data, err := json.Marshal(notes)
	if err != nil {
		return err
	}
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	return c.scope.write(ctx, []pendingEntry{{Entry: Entry{Kind: FollowUpsNoted, Scope: c.scope.name, Key: c.key + notesSuffix, Value: string(data)}}})
}

// notesSuffix distinguishes the Key of these entries from that of their call. An older release would take them for the call's result.
const notesSuffix = " notes"

// FollowUpNotes returns the notes of the call's earlier attempts.
func (c *Call) FollowUpNotes() (all []followup.Note) {
	for _, text := range c.scope.past.followUpNotes[address{c.scope.name, c.key + notesSuffix}] {
		var notes []followup.Note
		if json.Unmarshal([]byte(text), &notes) != nil {
			return nil // With only some of the notes, a complete follow-up could run again.
		}
		all = append(all, notes...)
	}
	return all
}
