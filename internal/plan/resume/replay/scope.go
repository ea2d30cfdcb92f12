package replay

import (
	"context"
	"slices"
	"strconv"
)

// A scope buffers the results of its reads, so that 100 calls of host:read do not cause 100 writes to the journal. A resume needs
// a result only once a change has followed it, or its step has completed. Until then, the entry is "pending". The unexported
// methods for pending entries must be called with mu held.
//
// A scope also records the error that aborts it. If a script reads the free space of a disk and calls error("disk is full"), the
// resume must repeat that read. With the recorded result, the script would fail again, even after the disk was cleaned.

// Scope is a part of a script whose calls come one after another: the code outside steps, a step, an item of a parallel,
// or a runbook that the script has called.
//
// A resume finds the recorded result of a call by its scope, so the timing of parallel items does not matter. A scope
// also buffers the journal entries of its reads. These pending entries are written when a change follows or the step
// completes, because only then does a resume depend on them.
type Scope struct {
	*Log  // the record of the whole script, which all scopes share
	name  string
	outer *Scope // nil for the outermost scope
	// caller is set only in the scope of a called runbook. It is the task() call that has started that runbook.
	caller *Call

	// The other fields are guarded by the log's mutex.

	pending     []pendingEntry
	pendingSize int // of the values in pending
	// waits are the calls of wait() whose function is running, the innermost last.
	waits []*Wait
	// clockLag is the number of seconds by which the script's clock is behind the real time. If a resume at 12:00 replays a
	// recorded 10:00, the clock continues from 10:00, so that the pause does not use up a timeout. BeginStep resets the lag.
	clockLag float64
	// failed says that a task has failed in the scope or in one inside it.
	failed bool
	// clockReads counts the readings of the clock.
	clockReads int
	// resultsOutdated says that a change was made again, so that the recorded results of later calls are out of date.
	resultsOutdated bool
	// stepReplay is set inside a completed step whose function a resume calls only to set the script's variables.
	stepReplay *stepReplay
}

type scopeKey struct{}

// In returns a context that carries the scope. Of retrieves it.
func (s *Scope) In(ctx context.Context) context.Context { return context.WithValue(ctx, scopeKey{}, s) }

// Of returns the scope in a script's context, or nil if the script is not a runbook.
func Of(ctx context.Context) *Scope {
	s, _ := ctx.Value(scopeKey{}).(*Scope)
	return s
}

// Name is the same in each pass through the script.
func (s *Scope) Name() string { return s.name }

func (s *Scope) inner(name string) *Scope {
	return &Scope{Log: s.Log, name: name, outer: s, stepReplay: s.stepReplay}
}

// Item makes the scope for the nth item of a parallel.
func (s *Scope) Item(n int) *Scope {
	item := s.inner(s.name + "/#" + strconv.Itoa(n))
	s.mu.Lock()
	defer s.mu.Unlock()
	// If the parallel is in a completed step (see stepReplay), its items are finished work, which a restart would repeat.
	s.forbidStepRestart()
	item.clockLag = s.clockLag
	item.resultsOutdated = s.resultsOutdated
	return item
}

// Leave ends a scope that is not a step. Its reads are written with the next change of the enclosing scope.
func (s *Scope) Leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.movePendingToOuter()
}

// BeginStep makes the scope of a step that runs.
func (s *Scope) BeginStep(name string) *Scope {
	step := s.inner(name)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clockLag = 0
	step.resultsOutdated = s.restartedSteps[name]
	enclosingScope := s.name
	step.addPending(pendingEntry{Entry: Entry{Kind: StepBegun, Scope: name, Value: enclosingScope}})
	return step
}

// EndStep ends a step whose function has returned. It reports false if a task has failed in the step, which therefore is
// not complete. result is the encoded return value of the function, or "" if the step's own event in the journal
// already holds that value without loss. observed becomes Entry.Observed.
func (s *Scope) EndStep(ctx context.Context, result, observed string) (complete bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	onlyPlans := !s.IsRecording()
	if s.failed || onlyPlans { // the step's reads are written when a change follows
		s.movePendingToOuter()
		return !s.failed, nil
	}
	entries := s.pending
	s.pending = nil
	_, hadResult := s.past.calls[s.resultAddress()]
	needsResult := hadResult || result != ""                                         // even an empty result must replace that of an earlier attempt
	isEmptyStep := !needsResult && len(entries) == 1 && entries[0].Kind == StepBegun // only the entry from BeginStep
	hasUnwrittenOrder := len(s.parallelOrder) > 0                                    // every write also stores the order in which parallel items ran
	if isEmptyStep && !hasUnwrittenOrder {
		return true, nil
	}
	return true, s.write(ctx, append(entries, pendingEntry{Entry: Entry{Kind: StepResult, Scope: s.name, Value: result, Observed: observed}}))
}

// Observed is the observation that EndStep has stored for a step, or "".
func (s *Scope) Observed() string {
	if c := s.past.calls[s.resultAddress()]; c != nil {
		return c.Observed
	}
	return ""
}

// Result is what EndStep has stored for a step, or "".
func (s *Scope) Result() string {
	if c := s.past.calls[s.resultAddress()]; c != nil {
		return c.Value
	}
	return ""
}

// resultAddress is where the result of a step is recorded: like a call in its scope, but without a key.
func (s *Scope) resultAddress() address { return address{s.name, ""} }

// NoteUndo records that the script is about to register an undo.
func (s *Scope) NoteUndo(ctx context.Context, id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.write(ctx, append(s.takePending(), pendingEntry{Entry: Entry{Kind: ScriptUndoAdded, Scope: s.name, Key: id}}))
}

// Limits of what one scope keeps between two changes.
const (
	maxPending     = 10_000
	maxPendingSize = 32 << 20
)

// addPending buffers an entry until the next change. Entries beyond the limits are dropped, so a resume repeats those reads.
func (s *Scope) addPending(e pendingEntry) {
	if len(s.pending) == 0 {
		s.pendingSize = 0 // the functions that empty the buffer do not reset its size
	}
	s.pendingSize += len(e.Value)
	if len(s.pending) < maxPending && s.pendingSize <= maxPendingSize {
		s.pending = append(s.pending, e)
	}
}

// takePending removes the pending entries of the scope and of those around it, the oldest first.
func (s *Scope) takePending() (all []pendingEntry) {
	for scope := s; scope != nil; scope = scope.outer {
		all = append(scope.pending, all...)
		scope.pending = nil
	}
	return all
}

// movePendingToOuter hands the entries of a scope that ends to the enclosing scope.
func (s *Scope) movePendingToOuter() {
	for _, e := range s.pending {
		s.outer.addPending(e)
	}
	s.pending = nil
}

// discardPending removes and returns the entries from an index on. They belong to a failed attempt of wait().
func (s *Scope) discardPending(from int) (discarded []pendingEntry) {
	if from >= len(s.pending) {
		return nil
	}
	for _, e := range s.pending[from:] {
		if e.Kind == FileKept {
			continue // not a read, but a write that was skipped to keep the user's file; its key is not reused
		}
		s.uncount(e.Entry)
		s.pendingSize -= len(e.Value)
		discarded = append(discarded, e)
	}
	s.pending = s.pending[:from]
	return discarded
}

// uncount frees a discarded entry's key ("DIGEST#N" for the Nth equal call), so that keys do not depend on the number of attempts.
func (s *Scope) uncount(e Entry) {
	if !e.isEarlyRead() {
		s.callCounts[address{e.Scope, e.address().digest()}]--
	}
}

// Abort is called for each scope that an error leaves, from the inside out. Only the scope in which the error arose records it.
//
// raisedHere means that the scope's own Lua code has raised the error, and not a call or an inner step. In that case,
// onPurpose is true for error, assert and fail, and false for a bug such as nil + 1.
func (s *Scope) Abort(ctx context.Context, raisedHere, onPurpose bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	isStep := s.outer != nil
	followsRead := slices.ContainsFunc(s.pending, pendingEntry.mayExplainError)
	followsFailure := s.failed // of a task or an inner step, which has its own record

	s.markFailed()
	if isStep {
		s.movePendingToOuter()
	}
	if s.IsDryRun() && raisedHere { // A dry run predicts a resume, and its caller wants to know how the script would end.
		s.dryRun.hitScriptBug = !onPurpose
	}
	if s.InCompletedStep() {
		return nil // The step is only being replayed.
	}
	// The error gets an entry if the scope's own code has raised it, or if it may come from a failed read in this step.
	// A failed read outside all steps needs no entry. That read never reaches the journal, so a resume repeats it anyway.
	mayComeFromRead := isStep && followsRead && !followsFailure
	if !raisedHere && !mayComeFromRead {
		return nil
	}

	entry := Entry{Kind: UnexplainedError, Scope: s.name} // The resume must search for the cause.
	if followsRead || followsFailure {
		entry.Kind = ExplainedError // The resume retries the read or the failed work.
	} else if !onPurpose {
		entry.Value = scriptBug
	}
	return s.write(ctx, []pendingEntry{{Entry: entry}})
}

// mayExplainError reports whether the entry is a read whose result may have made the script give up: a read that may
// decide whether a command runs (mayBeCondition), that looks at a host or guest, or that has timed out. A sleep does not count.
func (e pendingEntry) mayExplainError() bool {
	concernsHostOrGuest := e.On != ""
	return e.Kind == Read && (e.mayBeCondition || concernsHostOrGuest || e.Value == TimedOut)
}

// markFailed marks the scope and all scopes around it.
func (s *Scope) markFailed() {
	for scope := s; scope != nil; scope = scope.outer {
		scope.failed = true
		if isNestedScript := scope.caller != nil; isNestedScript { // The task that has started the script fails with it.
			scope.caller.taskFailed = true
		}
	}
}

// HasFailed reports whether the scope or one of its tasks has failed.
func (s *Scope) HasFailed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failed
}
