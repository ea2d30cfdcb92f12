package replay

import "errors"

// Suppose that a Lua script has read "v1" from a file and then failed, and that the file now says "v2". Before the resume, a
// review finds out whether that matters. It does so with dry runs: executions of the script that change nothing.
//
// The interpreter announces each call of a dry run with Visit. If the review needs the call's present answer ("v2"), the
// interpreter fetches it with a Probe, and stores it with SetAnswer or SetAdjustedAnswer. KnownAnswer returns what SetAnswer stored.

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
	c.inDryRun = &dryRunCall{address: at, inCompletedStep: c.scope.InCompletedStep()}
	dry.calls = append(dry.calls, c.inDryRun)
	dry.reached[at] = c.inDryRun
	_, answered := dry.hostAnswers[c.Digest]
	_, hasAdjustedAnswer := dry.adjustedAnswers[at]
	return dry.needsPresentAnswer[at] && !answered && !hasAdjustedAnswer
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

// SetAdjustedAnswer stores a present answer that leaves out the run's own changes. If the run has stopped guest 100 and a person
// has stopped guest 101, the adjusted list of guests shows only 101 as stopped.
func (c *Call) SetAdjustedAnswer(a Answer) {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.scope.dryRun.adjustedAnswers[c.inDryRun.address] = a
}

// SetSourceDigest stores the digest of the task's arguments and source files, which reveals an edited template.
func (c *Call) SetSourceDigest(digest string) {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.scope.dryRun.sourceDigests[c.Digest] = digest
}

// ErrDryRunEnded ends a dry run that cannot show anything more.
var ErrDryRunEnded = errors.New("the trial has ended")

// KnownAnswer returns the stored answer to a read that the dry run does not replay, or "". It also counts the read, and returns
// ErrDryRunEnded if the script must not continue.
func (c *Call) KnownAnswer(inParallel bool) (string, error) {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	dry := c.scope.dryRun
	dry.unreplayedCalls[c.Digest]++
	// Some dry runs are only about the recorded calls. In a parallel, other items may still have such calls.
	isPastRecordedCalls := dry.stopsAtNewCall && c.recordedCall() == nil && !inParallel
	// A script may wait in a loop for the effect of a change, which a dry run never makes.
	const maxRepeatsOfRead, maxDistinctReads = 500, maxPending
	seemsEndless := dry.unreplayedCalls[c.Digest] > maxRepeatsOfRead || len(dry.unreplayedCalls) > maxDistinctReads
	if isPastRecordedCalls || seemsEndless {
		return "", ErrDryRunEnded
	}
	answer := dry.hostAnswers[c.Digest].Value
	if isStateVerdict(answer) { // A verdict such as "this file content is still in effect" is for the review, not for the script.
		return "", nil
	}
	return answer, nil
}

// NoteOutputUsed records that the script has read the output of a replayed command.
func (c *Call) NoteOutputUsed() {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.scope.dryRun.outputUsed[c.inDryRun.address] = true
}
