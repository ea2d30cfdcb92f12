package replay

import (
	"context"
	"slices"
	"strconv"
	"strings"
)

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
	// caller is the call of the Lua function task() that runs the scope's script.
	caller *Call

	// The other fields are guarded by the log's mutex.

	pending     []pendingEntry
	pendingSize int // of the values in pending
	// clockLag is how far the scope's clock is behind, in seconds, after a reading was replayed.
	clockLag float64
	// failed says that a task has failed in the scope or in one inside it.
	failed bool
	// clockReads counts the readings of the clock.
	clockReads int
	// resultsOutdated says that a change was made again, so that the later results of the scope no longer hold.
	resultsOutdated bool
	// rerun is set inside a completed step whose function runs again.
	rerun *rerun
}

type scopeKey struct{}

// In returns a context for the script that the scope belongs to.
func (s *Scope) In(ctx context.Context) context.Context { return context.WithValue(ctx, scopeKey{}, s) }

// Of returns the scope in a script's context, or nil if the script is not a runbook.
func Of(ctx context.Context) *Scope {
	s, _ := ctx.Value(scopeKey{}).(*Scope)
	return s
}

// Name is the same in each pass through the script.
func (s *Scope) Name() string { return s.name }

func (s *Scope) inner(name string) *Scope {
	return &Scope{Log: s.Log, name: name, outer: s, rerun: s.rerun}
}

// Item makes the scope for the nth item of a parallel.
func (s *Scope) Item(n int) *Scope {
	item := s.inner(s.name + "/#" + strconv.Itoa(n))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.markAdvanced() // matters only inside a completed step; see rerun.advanced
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

func (s *Scope) movePendingToOuter() {
	for _, e := range s.pending {
		s.outer.addPending(e)
	}
	s.pending = nil
}

// BeginStep makes the scope of a step that runs.
func (s *Scope) BeginStep(name string) *Scope {
	step := s.inner(name)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clockLag = 0
	step.resultsOutdated = s.redone[name] // a completed step that starts over cannot use its recorded results
	step.addPending(pendingEntry{Entry: Entry{Kind: Step, Scope: name, Value: s.name}})
	return step
}

// EndStep ends a step whose function has returned. It reports false if a task has failed in the step, which therefore is
// not complete. result is the encoded return value of the function, or "" if the step's own event in the journal
// already holds that value without loss.
func (s *Scope) EndStep(ctx context.Context, result string) (complete bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	onlyPlans := !s.Records()
	if s.failed || onlyPlans { // the step's reads are written when a change follows
		s.movePendingToOuter()
		return !s.failed, nil
	}
	entries := s.pending
	s.pending = nil
	_, hadResult := s.past.calls[s.resultAddress()]
	if hadResult || result != "" { // even an empty result must replace that of an earlier attempt
		entries = append(entries, pendingEntry{Entry: Entry{Kind: Result, Scope: s.name, Value: result}})
	}
	isEmptyStep := len(entries) == 1 && entries[0].Kind == Step // only the entry from BeginStep
	hasUnwrittenOrder := len(s.turns) > 0                       // of parallel items; write stores it with the entries
	if isEmptyStep && !hasUnwrittenOrder {
		return true, nil
	}
	return true, s.write(ctx, entries)
}

// Abort ends a step or a script with an error. raisedHere says that the scope's own code has raised it, and onPurpose
// that it did so with error, assert or fail.
//
// It records the error for a resume: as Recheck if a preceding read or failure explains it, and otherwise as Restart.
func (s *Scope) Abort(ctx context.Context, raisedHere, onPurpose bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	// These two facts are taken first, because markFailed and movePendingToOuter overwrite their sources.
	followsRead := slices.ContainsFunc(s.pending, pendingEntry.mayExplainError)
	failedBefore := s.failed
	s.markFailed()
	isNested := s.outer != nil
	if isNested {
		s.movePendingToOuter()
	}
	if s.dryRun != nil && raisedHere {
		s.dryRun.crashed = !onPurpose
	}
	if s.rerun != nil {
		return nil // the step was already complete, and its function is only being replayed
	}
	// An error that merely passes through is recorded where it arose, except that of a read, which marks no failure.
	readHasFailed := followsRead && !failedBefore && isNested
	if !raisedHere && !readHasFailed {
		return nil
	}
	e := Entry{Kind: Restart, Scope: s.name}
	if followsRead || failedBefore {
		e.Kind = Recheck
	} else if !onPurpose {
		e.Value = runtimeError
	}
	return s.write(ctx, []pendingEntry{{Entry: e}})
}

// mayExplainError reports whether the entry is a read whose result may have made the script give up: a read of text,
// a read of a subject such as a host or guest, or a wait that timed out.
func (e pendingEntry) mayExplainError() bool {
	hasSubject := e.On != ""
	return e.Kind == Read && (e.mayBeCondition || hasSubject || e.Value == TimedOut)
}

func (s *Scope) markFailed() {
	for scope := s; scope != nil; scope = scope.outer {
		scope.failed = true
		if scope.caller != nil {
			scope.caller.failed = true
		}
	}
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

// NoteUndo records that the script is about to register an undo.
func (s *Scope) NoteUndo(ctx context.Context, id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.write(ctx, append(s.takePending(), pendingEntry{Entry: Entry{Kind: Undo, Scope: s.name, Key: id}}))
}

// Poll is one attempt of a wait.
type Poll struct {
	scope         *Scope
	pendingBefore int
}

// BeginPoll marks the place to which Discard returns.
func (s *Scope) BeginPoll() Poll {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Poll{s, len(s.pending)}
}

// Discard forgets the reads of an attempt that has failed, so that a resume replays only the last attempt.
func (p Poll) Discard() {
	s := p.scope
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.pendingBefore >= len(s.pending) {
		return
	}
	for _, e := range s.pending[p.pendingBefore:] {
		// A key is "digest#n" for the nth call with the same arguments. The next attempt must get the same n.
		digest, _, _ := strings.Cut(e.Key, "#")
		s.callCounts[address{e.Scope, digest}]--
		s.pendingSize -= len(e.Value)
	}
	s.pending = s.pending[:p.pendingBefore]
}
