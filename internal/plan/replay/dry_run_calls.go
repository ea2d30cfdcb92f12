package replay

import (
	"errors"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that a Lua script has read "v1" from a file and then failed, and that the file now says "v2". Before the resume, a
// review finds out whether that matters. It does so with dry runs: executions of the script that change nothing.
//
// The interpreter takes each call of a dry run through these methods:
//  1. Visit lists the call, and says whether the review needs its present answer ("v2").
//  2. If so, the interpreter asks the host through Probe, and gives the answer to the review with SetAnswer.
//  3. The script gets the recorded result ("v1") from Replay.
//  4. A call that is new or must run again is not replayed. CountUnreplayed decides whether the dry run continues, and
//     KnownAnswer supplies the host's answer if step 2 has fetched one.
//
// Calls with the same function and arguments have the same Digest, and share the host's answer. An address stands for one call.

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
	return dry.needsPresentAnswer[at] && !answered && !hasAdjustedAnswer && !c.scope.Postpones(dry.descriptions[at].Host)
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

// Probe returns a second call with the same Digest, with which the interpreter fetches the present answer. A dry run normally
// just assumes that a task makes a change. The task of a probe is really planned, which shows whether its work is still in place.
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
// has stopped guest 101, the adjusted list of guests shows only 101 as stopped. The review prefers it to the host's answer.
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

// CountUnreplayed counts a call that gets no recorded result. It returns ErrDryRunEnded if the script must stop at this call.
func (c *Call) CountUnreplayed(inParallel bool) error {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	dry := c.scope.dryRun
	dry.unreplayedCalls[c.Digest]++
	if dry.stopsAtNewCall && !c.IsRecorded() && !inParallel { // other parallel items may still have recorded calls
		return ErrDryRunEnded
	}
	// A script may wait in a loop for the effect of a change, which a dry run never makes.
	const maxEqualCalls, maxDistinctCalls = 500, maxPending
	if dry.unreplayedCalls[c.Digest] > maxEqualCalls || len(dry.unreplayedCalls) > maxDistinctCalls {
		return ErrDryRunEnded
	}
	return nil
}

// KnownAnswer returns the data that SetAnswer has stored for an equal call, or "".
func (c *Call) KnownAnswer() string {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	answer := c.scope.dryRun.hostAnswers[c.Digest].Value
	if isStateVerdict(answer) { // For a write, the answer is "in effect" or "not in effect", which the script must not get.
		return ""
	}
	return answer
}

// NoteOutputUsed records that the script has read the output of a replayed command.
func (c *Call) NoteOutputUsed() {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.scope.dryRun.outputUsed[c.inDryRun.address] = true
}

// SetTaskReview sets the function that reviews the finished tasks inside a retried call, such as a called runbook. It reads from
// the hosts, so it is called only for the dry run that predicts the resume. c may be nil.
func (c *Call) SetTaskReview(review func() []resume.Item) {
	if c != nil && c.inDryRun != nil {
		c.inDryRun.reviewTasks = review
	}
}
