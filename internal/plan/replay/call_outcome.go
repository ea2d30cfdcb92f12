package replay

import "context"

// When a call of a Lua script has ended, this file records its result, so that a resume can return that result instead of
// making the call again. The result of a change is written to the journal at once. Any other result is buffered as a
// "pending" entry, and is written with the next change.
//
// Some reads are written later still. Suppose that a script asks a server whether it lists a host, and runs a command to
// register the host if not. That read is a "condition" of the command. It is moved from the buffer to Call.conditions, and
// is not written until the command has ended. If the command is interrupted, the resume therefore asks the server again,
// and learns whether the command is still needed.

// Outcome is how a call has ended. The journal is copied to the nodes, so a value that may be confidential goes to a private
// file on the controller instead. By default, the result of a read is private, and the result of a change is not.
type Outcome struct {
	// Value has the results or the error. It is "" if they cannot be stored.
	Value string
	// Failed means that the call has raised a Lua error.
	Failed bool
	// ListsGuests means that the result is a list of guests.
	ListsGuests bool
	// Read is what the call has read, if it made no change.
	Read Subject

	// These flags are the exceptions to the rule that reads are private and changes are not.

	// Harmless marks a read that is not private because it is a fixed query, such as cluster:votes. It never counts as a condition.
	Harmless bool
	// Textless marks a read that is not private because its result is only a status.
	Textless bool
	// Confidential marks a change that is private, namely an HTTP request.
	Confidential bool

	// Only the checksums of these texts are stored. They let a resume recognise a result whose Value it does not have.

	// ChecksumText is the result of a private read, or "" if it may be secret. Its checksum goes to the journal.
	ChecksumText string
	// SecretText replaces Value if the results contain a known secret. Its checksum goes to the private file.
	SecretText string
}

func (o Outcome) isPrivateRead() bool { return !o.Harmless && !o.Textless }

// End records the outcome of a call. The interpreter calls it when the Lua function returns.
func (c *Call) End(ctx context.Context, o Outcome) error {
	s := c.scope
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.outcomeWritten || !s.IsRecording() {
		return nil // Report has already written the outcome, or the script is only being planned
	}
	switch {
	case c.taskFailed && o.Failed: // The engine task that carries out the call has failed.
		c.bufferConditions()
		s.addPending(pendingEntry{Entry: c.entry(TaskFailed, o.Value)})
	case c.taskFailed: // The call ran another script, which has caught the failure. Nothing is recorded.
	case c.hasEverBegunChange() && !o.Failed:
		return s.write(ctx, append(c.conditions, pendingEntry{Entry: c.entry(ChangeDone, o.Value), private: o.Confidential}))
	case o.ListsGuests && c.isFirst && !o.Failed:
		// A step may make the same query for guests several times. The first list stays valid even if the step starts over,
		// because a resume must work on the same guests.
		s.addPending(pendingEntry{Entry: c.readEntry(GuestSelection, o)})
	default: // A read, or an error without a failed task.
		c.bufferConditions()
		s.addPending(c.pendingRead(o))
	}
	return nil
}

// hasEverBegunChange reports whether the call has begun a change, in this process of the run or in an earlier one.
func (c *Call) hasEverBegunChange() bool { return c.begun || c.ChangedBefore() }

func (c *Call) pendingRead(o Outcome) pendingEntry {
	read := pendingEntry{Entry: c.readEntry(Read, o), private: o.isPrivateRead(), mayBeCondition: !o.Harmless}
	if o.SecretText != "" {
		read.privateChecksum = c.scope.checksumOf(o.SecretText)
	}
	return read
}

func (c *Call) readEntry(kind Kind, o Outcome) Entry {
	e := c.entry(kind, o.Value)
	e.On = o.Read
	// Another controller will not have a private value, but can recognise it by the checksum.
	if o.ChecksumText != "" && o.Read != "" && o.isPrivateRead() {
		e.Checksum = c.scope.checksumOf(o.ChecksumText)
	}
	return e
}

// Expect sets the function with which Report converts the raw result of a command or HTTP request to an Outcome.
func (c *Call) Expect(outcomeOf func(result any) Outcome) {
	if c != nil {
		c.outcomeOf = outcomeOf
	}
}

// Report records the result of a successful command or HTTP request without waiting for the Lua function to return. The
// result must be in the journal before the engine marks the change as done there. In the opposite order, a kill between
// the two writes would make a resume repeat the call.
func (c *Call) Report(ctx context.Context, result any) {
	if c == nil || c.outcomeOf == nil || !c.scope.IsRecording() {
		return
	}
	err := c.End(ctx, c.outcomeOf(result))
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.outcomeWritten = err == nil // after an error, the interpreter's own call of End tries again
}
