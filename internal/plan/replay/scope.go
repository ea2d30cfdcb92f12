package replay

import (
	"context"
	"strconv"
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
// already holds that value without loss.
func (s *Scope) EndStep(ctx context.Context, result string) (complete bool, err error) {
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
	if hadResult || result != "" { // even an empty result must replace that of an earlier attempt
		entries = append(entries, pendingEntry{Entry: Entry{Kind: StepResult, Scope: s.name, Value: result}})
	}
	isEmptyStep := len(entries) == 1 && entries[0].Kind == StepBegun // only the entry from BeginStep
	hasUnwrittenOrder := len(s.parallelOrder) > 0                    // every write also stores the order in which parallel items ran
	if isEmptyStep && !hasUnwrittenOrder {
		return true, nil
	}
	return true, s.write(ctx, entries)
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
