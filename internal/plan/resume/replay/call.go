package replay

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// This file records a call of a Lua runbook in the journal. A resume executes the script again from its first line, and uses these
// records to skip finished calls. For host:run("make-backup"), the interpreter uses these methods in order:
//  1. Scope.NewCall derives a key from the function and its arguments. A resume derives the same key.
//  2. Replay looks the key up. If the backup has finished before, the script gets the recorded output, and the call ends.
//  3. BeginChange records that the backup starts. It also writes the script's earlier reads, which were only buffered
//     ("pending"): a resume needs their results only once a change may depend on them.
//  4. End records the output, unless Report has already done so.
//
// Some reads are written later still. Suppose that a script asks a server whether it lists a host, and runs a command to register
// the host if not. That read is a "condition" of the command. It is moved from the buffer to Call.conditions, and is not written
// until the command has ended. If the command is interrupted, the resume therefore asks the server again, and learns whether the
// command is still needed.

// Call is one call of a function that reads or changes something outside the script. Only runbooks are recorded. Other
// scripts, such as hooks, have a nil *Call, on which AddTask, BeginChange and Fail do nothing.
type Call struct {
	scope *Scope
	// Digest identifies the function and its arguments. An approval covers only a call with the same digest.
	Digest string
	// Postponed says that resume --limit leaves the call unfinished, so it has no result.
	Postponed bool
	// ResultUnused says that the script discards what the call returns.
	ResultUnused bool
	// Changes is what the call may change, such as a host or a guest.
	Changes  Subject
	isProbe  bool        // made by Probe, to find out before a resume what the call would return now
	inDryRun *dryRunCall // the call's entry in a dry run, which predicts a resume; nil in a real run
	key      string      // "DIGEST#N" for the scope's Nth call with this Digest
	isFirst  bool        // no earlier call of the scope has the same Digest
	path     string      // see RunbookPath
	// fileWrite is the zero value unless the call writes a file.
	fileWrite address

	// The other fields are guarded by the log's mutex.

	tasks      []string // the paths of the engine's tasks that carry out the call
	begun      bool     // BeginChange has nothing more to write
	taskFailed bool
	// outcomeOf converts the argument of Report to an Outcome.
	outcomeOf      func(result any) Outcome
	outcomeWritten bool
	// conditions are the reads that may have decided whether to make the call; see holdBackConditions.
	conditions []pendingEntry
}

type callKey struct{}

// In returns a context that carries the call, for the Go function that implements it.
func (c *Call) In(ctx context.Context) context.Context { return context.WithValue(ctx, callKey{}, c) }

// CallOf is the call that a context belongs to, or nil.
func CallOf(ctx context.Context) *Call {
	c, _ := ctx.Value(callKey{}).(*Call)
	return c
}

// NewCall identifies a call. texts are the function's name and its arguments.
func (s *Scope) NewCall(texts []string) *Call {
	c := &Call{scope: s, Digest: s.digest(texts)}
	s.mu.Lock()
	defer s.mu.Unlock()
	c.key, c.isFirst = s.nextKey(s.name, c.Digest)
	return c
}

// NewUnrecordedCall identifies a call that is never replayed. The Call only provides the digest for the approval.
func (s *Scope) NewUnrecordedCall(texts []string) *Call {
	return &Call{scope: s, Digest: s.digest(texts), begun: true}
}

// Inner returns the Scope that records the calls of another Lua runbook, which this call runs with task("NAME").
func (c *Call) Inner(name string) *Scope {
	inner := c.scope.inner(name)
	inner.caller = c
	return inner
}

// IsSecret reports whether a text contains a known secret.
func (c *Call) IsSecret(text string) bool { return c.scope.IsSecret(text) }

// AddTask notes an engine task that carries out the call. stem is its path without the counter: "job/file" for "job/file-2".
func (c *Call) AddTask(stem string) {
	if c == nil {
		return
	}
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.tasks = append(c.tasks, stem)
	if c.inDryRun != nil {
		c.inDryRun.tasks = c.tasks
	}
}

// BeginChange writes the buffered reads and the start of the change to the journal. Call it before making the change.
// imperative is true for a command or an HTTP request, for which no later plan can tell whether it has already run.
func (c *Call) BeginChange(ctx context.Context, imperative bool) error {
	if c == nil {
		return nil
	}
	s := c.scope
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.begun {
		return nil
	}
	c.begun = true
	if c.inDryRun != nil {
		c.inDryRun.wouldChange = true
	}
	if imperative {
		c.holdBackConditions()
	}
	entries := s.takePending()
	// If another script has called this one, the change also begins that script's call.
	for scope := s; scope != nil; scope = scope.outer {
		if scope.caller != nil && !scope.caller.begun {
			scope.caller.begun = true
			entries = append(entries, pendingEntry{Entry: scope.caller.entry(ChangeBegun, "")})
		}
	}
	return s.write(ctx, append(entries, pendingEntry{Entry: c.entry(ChangeBegun, "")}))
}

// holdBackConditions keeps some reads out of the journal until the command has ended. Take "if the server does not list the
// host, register it", with a crash during the registration. If "not listed" were recorded, the resume would register the host
// twice. Without the record, it asks the server again. A read of data that the command may overwrite is not held back, because
// its original value would be lost. Call it with mu held.
func (c *Call) holdBackConditions() {
	s := c.scope
	isCondition := func(e pendingEntry) bool {
		return e.mayBeCondition && e.Scope == s.name && !c.Changes.mayAlter(e.On)
	}
	c.conditions = lists.Filter(s.pending, isCondition)
	s.pending = slices.DeleteFunc(s.pending, isCondition)
}

// bufferConditions returns the held-back reads to the buffer, to be written with the next change. Call it with mu held.
func (c *Call) bufferConditions() {
	for _, e := range c.conditions {
		c.scope.addPending(e)
	}
}

// Fail notes that a task of the call has failed or was refused. The steps around it are then not complete.
func (c *Call) Fail() {
	if c == nil {
		return
	}
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.taskFailed = true
	c.scope.markFailed()
}

func (c *Call) entry(kind Kind, value string) Entry {
	return Entry{Kind: kind, Scope: c.scope.name, Key: c.key, Value: value, Tasks: c.tasks, Path: c.path, On: c.Changes}
}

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
