package replay

import "errors"

// The Lua interpreter uses these methods during a dry run: an execution of a script that changes nothing, and shows the
// review of a resume which calls the script would make.
//
// The interpreter announces each call with Visit. If the review needs the call's present answer, which is the result
// that the host would give now, the interpreter fetches it with a Probe and stores it with SetAnswer.

// IsDryRun reports whether the pass is a dry run.
func (l *Log) IsDryRun() bool { return l.dryRun != nil }

// Visit adds the call to its dry run, and reports whether the review needs the call's present answer.
func (c *Call) Visit(describe func() Description) (needsAnswer bool) {
	dry, at := c.scope.dryRun, address{c.scope.name, c.key}
	if _, known := dry.descriptions[at]; !known { // only the thread that holds the interpreter uses this map
		d := describe()
		d.fileWrite = c.fileWrite
		dry.descriptions[at] = d
	}
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.visit = &visit{address: at, inCompletedStep: c.scope.stepReplay != nil}
	dry.visits = append(dry.visits, c.visit)
	dry.reached[at] = c.visit
	_, answered := dry.hostAnswers[c.Digest]
	_, hasOwn := dry.adjustedAnswers[at]
	return dry.needsAnswer[at] && !answered && !hasOwn
}

// Recorded gives the call's recorded result, or "", and reports whether the call made a change.
func (c *Call) Recorded() (value string, changed bool) {
	was := c.recordedCall()
	if was == nil {
		return "", false
	}
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	return c.scope.valueOf(was.Entry), was.Kind == ChangeDone
}

// Probe returns a call that fetches the present answer. Unlike other calls in a dry run, its tasks are really planned.
func (c *Call) Probe() *Call {
	return &Call{scope: c.scope.inner(c.scope.name), Digest: c.Digest, isProbe: true}
}

// IsProbe reports whether Probe has made the call.
func (c *Call) IsProbe() bool { return c != nil && c.isProbe }

// HasBegun reports whether the call has made or planned a change.
func (c *Call) HasBegun() bool {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	return c.begun
}

// SetAnswer stores the call's present answer for all dry runs.
func (c *Call) SetAnswer(a Answer) {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.scope.dryRun.hostAnswers[c.Digest] = a
}

// SetSourceDigest gives the review the identity of the task that a probe is for.
func (c *Call) SetSourceDigest(identity string) {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.scope.dryRun.sourceDigests[c.Digest] = identity
}

// SetAdjustedAnswer keeps an answer that was derived from the call's recorded result.
func (c *Call) SetAdjustedAnswer(a Answer) {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.scope.dryRun.adjustedAnswers[c.visit.address] = a
}

// ErrDryRunEnded ends a dry run that cannot show anything more.
var ErrDryRunEnded = errors.New("the trial has ended")

// maxDryRunRepeats limits how often a dry run makes the same unrecorded call. More repetitions indicate a waiting
// loop.
const maxDryRunRepeats = 500

// KnownAnswer returns the present answer to a read that a dry run does not replay, or "". The only possible error is
// ErrDryRunEnded.
func (c *Call) KnownAnswer(inParallel bool) (string, error) {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	dry := c.scope.dryRun
	dry.repeats[c.Digest]++
	// A dry run with endsWithRecord only needs the recorded calls. In a parallel, other items may still have some.
	beyondRecord := dry.endsWithRecord && c.recordedCall() == nil && !inParallel
	seemsEndless := dry.repeats[c.Digest] > maxDryRunRepeats || len(dry.repeats) > maxPending
	if beyondRecord || seemsEndless {
		return "", ErrDryRunEnded
	}
	// InEffect and NotInEffect are only for the review. They are not results that a script could receive.
	if value := dry.hostAnswers[c.Digest].Value; !isStateVerdict(value) {
		return value, nil
	}
	return "", nil
}

// NoteOutputUsed records that the script has read the output of a replayed command.
func (c *Call) NoteOutputUsed() {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.scope.dryRun.outputUsed[c.visit.address] = true
}
