package replay

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// The Lua interpreter takes each call of a script through these methods:
//  1. Scope.NewCall identifies the call, so that a later execution of the script finds its record.
//  2. Replay returns the recorded result if the run is resumed and the call need not run again. That ends the call.
//  3. BeginChange writes to the journal that a change is about to be made. A call that only reads omits this step.
//  4. End records the result. For a command or a request, Report has already done that.
//
// Reads are not written at once. They stay pending in their Scope until a change follows, which may depend on them.

// Call is one call of a function that reads or changes something outside the script. A script that is not recorded has
// a nil *Call, on which AddTask, BeginChange and Fail do nothing.
type Call struct {
	scope *Scope
	// Digest identifies the function and its arguments. An approval covers only a call with the same digest.
	Digest string
	// Changes is what the call may change.
	Changes  Subject
	isProbe  bool        // it only fetches the host's present result, before a resume
	inDryRun *dryRunCall // its item in the list of calls that predicts a resume; otherwise nil
	key      string      // "DIGEST#N" for the scope's Nth call with this Digest
	isFirst  bool        // no earlier call of the scope has the same Digest
	// fileWrite is the zero value unless the call writes a file.
	fileWrite address

	// The other fields are guarded by the log's mutex.

	tasks      []string // the paths of the engine's tasks that carry out the call
	begun      bool     // BeginChange has nothing more to write
	taskFailed bool
	// outcomeOf converts the argument of Report to an Outcome.
	outcomeOf      func(result any) Outcome
	outcomeWritten bool
	// conditions are the reads that are written only when the call has ended.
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

// Inner makes the scope of a script that the call runs.
func (c *Call) Inner(name string) *Scope {
	inner := c.scope.inner(name)
	inner.caller = c
	return inner
}

// IsSecret reports whether a text contains a known secret.
func (c *Call) IsSecret(text string) bool { return c.scope.IsSecret(text) }

// AddTask notes the path of a task of the call, without the number of a repeated task: "file" for "file-2".
func (c *Call) AddTask(stem string) {
	if c == nil {
		return
	}
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.tasks = append(c.tasks, stem)
}

// BeginChange must be called before a change. It writes the script's reads so far to the journal. An imperative change
// is a command or a request, which cannot itself tell whether it is needed.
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

// holdBackConditions sets aside the reads that may be the condition of a command, as in "if the server does not list the
// host, register it". If the command is interrupted, they are not in the journal, so a resume tests the condition again.
// Reads of the subject that the command changes are written nevertheless, because their original values would be lost.
// Call it with mu held.
func (c *Call) holdBackConditions() {
	s := c.scope
	isCondition := func(e pendingEntry) bool {
		return e.mayBeCondition && e.Scope == s.name && !c.Changes.mayAlter(e.On)
	}
	c.conditions = lists.Filter(s.pending, isCondition)
	s.pending = slices.DeleteFunc(s.pending, isCondition)
}

// bufferConditions makes the reads from holdBackConditions pending again. Call it with mu held.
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
	return Entry{Kind: kind, Scope: c.scope.name, Key: c.key, Value: value, Tasks: c.tasks, On: c.Changes}
}
