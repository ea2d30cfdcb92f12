package replay

import (
	"context"
	"slices"
	"strconv"
	"strings"
)

// Scope is a part of a script whose calls come one after another: the code outside steps, a step, an item of a parallel,
// or a runbook that the script has called.
type Scope struct {
	*Log
	name  string
	outer *Scope
	// caller is the call of the Lua function task() that runs the scope's script.
	caller *Call

	// The other fields are guarded by the log's mutex.

	pending     []pendingEntry
	pendingSize int // of the values in waiting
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
	s.markAdvanced()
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
	step.resultsOutdated = s.redone[name]
	step.addPending(pendingEntry{Entry: Entry{Kind: Step, Scope: name, Value: s.name}})
	return step
}

// EndStep ends a step whose function has returned. It reports false if a task has failed in the step, which therefore is
// not complete. result is "" if the journal's event for the step has it exactly.
func (s *Scope) EndStep(ctx context.Context, result string) (complete bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed || !s.Records() { // the step's reads are written when a change follows
		s.movePendingToOuter()
		return !s.failed, nil
	}
	waiting := s.pending
	s.pending = nil
	if _, had := s.past.calls[address{s.name, ""}]; had || result != "" {
		waiting = append(waiting, pendingEntry{Entry: Entry{Kind: Result, Scope: s.name, Value: result}})
	}
	if len(waiting) == 1 && waiting[0].Kind == Step && len(s.turns) == 0 {
		return true, nil
	}
	return true, s.write(ctx, waiting)
}

// Abort ends a step or a script with an error. raisedHere says that the scope's own code has raised it, and onPurpose
// that it did so with error, assert or fail.
func (s *Scope) Abort(ctx context.Context, raisedHere, onPurpose bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	onLastRead := slices.ContainsFunc(s.pending, func(e pendingEntry) bool {
		return e.Kind == Read && (e.mayBeCondition || e.On != "" || e.Value == TimedOut)
	})
	failedBefore := s.failed
	s.markFailed()
	if s.outer != nil {
		s.movePendingToOuter()
	}
	if s.dryRun != nil && raisedHere {
		s.dryRun.crashed = !onPurpose
	}
	failedRead := onLastRead && !failedBefore && s.outer != nil
	if s.rerun != nil || (!raisedHere && !failedRead) {
		return nil
	}
	e := Entry{Kind: Restart, Scope: s.name}
	if onLastRead || failedBefore {
		e.Kind = Recheck
	} else if !onPurpose {
		e.Value = runtimeError
	}
	return s.write(ctx, []pendingEntry{{Entry: e}})
}

func (s *Scope) markFailed() {
	for in := s; in != nil; in = in.outer {
		in.failed = true
		if in.caller != nil {
			in.caller.failed = true
		}
	}
}

// Result is what EndStep has stored for a step, or "".
func (s *Scope) Result() string {
	if c := s.past.calls[address{s.name, ""}]; c != nil {
		return c.Value
	}
	return ""
}

// Limits of what one scope keeps between two changes.
const (
	maxPending     = 10_000
	maxPendingSize = 32 << 20
)

// addPending buffers an entry until the next change. Entries beyond the limits are dropped, so a resume repeats those reads.
func (s *Scope) addPending(e pendingEntry) {
	if len(s.pending) == 0 {
		s.pendingSize = 0
	}
	if s.pendingSize += len(e.Value); len(s.pending) < maxPending && s.pendingSize <= maxPendingSize {
		s.pending = append(s.pending, e)
	}
}

// takePending removes the waiting entries of the scope and of those around it, the oldest first.
func (s *Scope) takePending() (all []pendingEntry) {
	for in := s; in != nil; in = in.outer {
		all = append(in.pending, all...)
		in.pending = nil
	}
	return all
}

// ReadClock returns the time in seconds for a place in the script: the time that an earlier pass read there, or else
// actual. After a replayed reading, the clock continues from that reading until a step begins or ends, so that
// timeouts keep their length. incomplete means that this pass is a plan that has used a value that it cannot know.
func (s *Scope) ReadClock(place string, actual float64, incomplete bool) (seconds float64, ok bool) {
	digest := s.digest([]string{"clock", place})
	s.mu.Lock()
	key, _ := s.nextKey(s.name, digest)
	nth := s.clockReads
	s.clockReads++
	s.mu.Unlock()
	at := address{s.name, key}
	text, journaled := s.planned[at], false
	if c := s.past.calls[at]; c != nil {
		text = c.Value
		journaled = true
	} else if earlier := s.past.clocks[s.name]; nth < len(earlier) && (s.cfg.Edited || s.rerun != nil) {
		text = earlier[nth] // the line was edited
		journaled = s.rerun != nil
	}
	seconds, err := strconv.ParseFloat(text, 64)
	if !journaled && s.rerun != nil {
		return 0, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.clockLag = actual - seconds
	} else {
		seconds = float64(int64((actual-s.clockLag)*1000+0.5)) / 1000
	}
	if !journaled && (s.Records() || !s.awaitsDeadline(address{s.name, digest}, incomplete)) {
		s.addPending(pendingEntry{Entry: Entry{Kind: Clock, Scope: s.name, Key: key, Value: strconv.FormatFloat(seconds, 'f', -1, 64)}})
	}
	return seconds, true
}

// clockLoop follows one place at which a plan reads the clock.
type clockLoop struct {
	// calls is how many different calls the script had made at the last reading. idle counts the readings since it grew.
	calls, idle int
}

// maxIdleReadings is how often a complete plan may read the clock at one place without making a new call. Beyond that,
// the loop counts as waiting for a deadline.
const maxIdleReadings = 500

// awaitsDeadline reports whether a plan reads the clock in a loop that only repeats its calls. The clock of a plan stands
// still, so its readings would make the deadline of such a loop longer or shorter. Call it with mu held.
func (s *Scope) awaitsDeadline(place address, incomplete bool) bool {
	loop := clockLoop{calls: len(s.callCounts)}
	if last := s.loops[place]; last.calls == loop.calls {
		loop.idle = last.idle + 1
	}
	s.loops[place] = loop
	return loop.idle > maxIdleReadings || (incomplete && loop.idle > 0)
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
		digest, _, _ := strings.Cut(e.Key, "#")
		s.callCounts[address{e.Scope, digest}]--
		s.pendingSize -= len(e.Value)
	}
	s.pending = s.pending[:p.pendingBefore]
}
