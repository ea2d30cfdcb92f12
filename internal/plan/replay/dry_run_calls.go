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
	c.visit = &visit{address: at, inCompletedStep: c.scope.InCompletedStep()}
	dry.visits = append(dry.visits, c.visit)
	dry.reached[at] = c.visit
	_, answered := dry.hostAnswers[c.Digest]
	_, hasAdjustedAnswer := dry.adjustedAnswers[at]
	return dry.needsAnswer[at] && !answered && !hasAdjustedAnswer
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

// SetSourceDigest stores the digest of the task's arguments and source files, which reveals an edited template.
func (c *Call) SetSourceDigest(digest string) {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.scope.dryRun.sourceDigests[c.Digest] = digest
}

// SetAdjustedAnswer stores a present answer that leaves out the run's own changes. An example is the call's recorded list
// of guests, updated with what other people have changed.
func (c *Call) SetAdjustedAnswer(a Answer) {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.scope.dryRun.adjustedAnswers[c.visit.address] = a
}

// ErrDryRunEnded ends a dry run that cannot show anything more.
var ErrDryRunEnded = errors.New("the trial has ended")

// A dry run that exceeds these limits on unrecorded calls is probably in a waiting loop.
const (
	maxDryRunRepeats       = 500
	maxDryRunDistinctCalls = maxPending
)

// KnownAnswer returns the present answer to a read that a dry run does not replay, or "". The only possible error is
// ErrDryRunEnded.
func (c *Call) KnownAnswer(inParallel bool) (string, error) {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	dry := c.scope.dryRun
	dry.repeats[c.Digest]++
	// In a parallel, an unrecorded call is not the end of the record, because other items may still have recorded calls.
	beyondRecord := dry.endsWithRecord && c.recordedCall() == nil && !inParallel
	seemsEndless := dry.repeats[c.Digest] > maxDryRunRepeats || len(dry.repeats) > maxDryRunDistinctCalls
	if beyondRecord || seemsEndless {
		return "", ErrDryRunEnded
	}
	// A verdict such as "this file content is still in effect" is only for the review. A script cannot receive it.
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
