package replay

import "context"

// When a call of a Lua script has ended, this file records its result, so that a resume can return that result instead
// of making the call again. There are three cases:
//  1. A task of the call has failed. The error is buffered as a Failure.
//  2. The call has made a change. Its result is written to the journal at once.
//  3. The call has only read, or has raised an error without a failed task. The result is buffered.
//
// Buffered ("pending") entries reach the journal with the next change. Held reads are those that led to a command, as in
// "if the user is missing, add it". Call.Begin has set them aside until the command ends.

// Outcome is how a call has ended.
type Outcome struct {
	// Value has its results or its error; "" if they cannot be stored.
	Value string
	// ChecksumText is the text from which Entry.Checksum is made; "" if the results may be secret.
	ChecksumText string
	// SecretText is that text for results with a known secret. Only its checksum is stored, and only on the controller.
	SecretText string
	// Failed means that the call raised an error. Selects means that the call lists guests.
	Failed, ListsGuests bool
	// By default, the journal holds the results of changes but not of reads. Harmless allows a read's value in the
	// journal, and Confidential keeps a change's value out of it.
	Harmless, Confidential bool
	// Textless means that the host's answer is only a status, which is also allowed in the journal.
	Textless bool
	// Read is what the call has read, if it made no change.
	Read Subject
}

// isPrivateRead reports whether the value of a read must stay out of the journal.
func (o Outcome) isPrivateRead() bool { return !o.Harmless && !o.Textless }

// End records the outcome of a call that was made.
func (c *Call) End(ctx context.Context, o Outcome) error {
	s := c.scope
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.outcomeWritten || !s.IsRecording() {
		return nil // Report has already written the outcome, or the script is only being planned
	}
	taskFailed, raisedError := c.taskFailed, o.Failed
	if taskFailed {
		if raisedError { // otherwise a nested script has caught the failure
			c.bufferConditions()
			s.addPending(pendingEntry{Entry: c.entry(TaskFailed, o.Value)})
		}
		return nil
	}
	madeChange := c.begun || c.ChangedBefore() // in this process, or in an earlier one
	if madeChange && !raisedError {
		return s.write(ctx, append(c.conditions, pendingEntry{Entry: c.entry(ChangeDone, o.Value), private: o.Confidential}))
	}
	c.bufferRead(o)
	return nil
}

// bufferRead makes the result of a read pending. Call it with mu held.
func (c *Call) bufferRead(o Outcome) {
	s := c.scope
	if isFirstGuestList := o.ListsGuests && c.isFirst && !o.Failed; isFirstGuestList {
		// A Selection stays valid when its step starts over, because a resume must work on the same guests.
		s.addPending(pendingEntry{Entry: c.readEntry(GuestSelection, o)})
		return
	}
	c.bufferConditions()
	read := pendingEntry{Entry: c.readEntry(Read, o), private: o.isPrivateRead(), mayBeCondition: !o.Harmless}
	if hasSecret := o.SecretText != ""; hasSecret {
		read.privateChecksum = s.checksumOf(o.SecretText)
	}
	s.addPending(read)
}

func (c *Call) readEntry(kind Kind, o Outcome) Entry {
	e := c.entry(kind, o.Value)
	e.Subject = o.Read
	// Another controller will not have a private value, but can recognise it by the checksum.
	if o.ChecksumText != "" && o.Read != "" && o.isPrivateRead() {
		e.Checksum = c.scope.checksumOf(o.ChecksumText)
	}
	return e
}

// Expect sets the function with which Report converts a result to an Outcome.
func (c *Call) Expect(outcomeOf func(result any) Outcome) {
	if c != nil {
		c.outcomeOf = outcomeOf
	}
}

// Report records the result of a successful command or request, before the journal marks its change as done. In the
// other order, a kill between the two writes would make a resume repeat the call.
func (c *Call) Report(ctx context.Context, result any) {
	if c == nil || c.outcomeOf == nil || !c.scope.IsRecording() {
		return
	}
	err := c.End(ctx, c.outcomeOf(result))
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.outcomeWritten = err == nil // End tries again
}
