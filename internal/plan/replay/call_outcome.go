package replay

import "context"

// When a call of a Lua script has ended, this file records its result, so that a resume can return that result instead
// of making the call again. There are three cases:
//  1. A task of the call has failed. The error is buffered as a TaskFailed entry.
//  2. The call has made a change. Its result is written to the journal at once.
//  3. The call has only read, or has raised an error without a failed task. The result is buffered.
//
// Buffered ("pending") entries reach the journal with the next change. A call's conditions are the reads that led to its
// command. They are held back until the command ends, so that a resume tests them again if it was interrupted.

// Outcome is how a call has ended. The journal is copied to the nodes, so it gets only what cannot be confidential:
//
//	result of                     journal    file on the controller
//	a change                      Value      -
//	a Confidential change         -          Value
//	a Harmless or Textless read   Value      -
//	a read with a known secret    -          checksum of SecretText
//	any other read                checksum   Value
type Outcome struct {
	// Value has its results or its error; "" if they cannot be stored.
	Value string
	// ChecksumText is the text from which Entry.Checksum is made; "" if the results may be secret.
	ChecksumText string
	// SecretText has the results if they contain a known secret.
	SecretText string
	// Failed means that the call raised an error.
	Failed, ListsGuests bool
	// Harmless is for fixed queries such as cluster:votes, and Confidential for HTTP requests.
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
	raisedError := o.Failed
	if c.taskFailed {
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
		// A GuestSelection stays valid when its step starts over, because a resume must work on the same guests.
		s.addPending(pendingEntry{Entry: c.readEntry(GuestSelection, o)})
		return
	}
	c.bufferConditions()
	mayBeScriptsOwnTest := !o.Harmless // such as a command, in contrast to a fixed query or a sleep
	read := pendingEntry{Entry: c.readEntry(Read, o), private: o.isPrivateRead(), mayBeCondition: mayBeScriptsOwnTest}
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
	c.outcomeWritten = err == nil // after an error, the interpreter's own call of End tries again
}
