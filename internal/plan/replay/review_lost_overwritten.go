package replay

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that a Lua script reads a password, sets a temporary one, and fails before it restores the first. The result
// ("answer") of the read was secret, so it is not recorded. A resume would read the temporary password and "restore" that.
// No choice of the user makes this safe, so this file refuses the resume if all of these hold for a lost answer:
//  1. Checksums show that the answer has changed. A change after the run stopped is somebody else's, and does not count.
//  2. The read does not use the clock or random numbers, and no resume has decided to read it again.
//  3. A remaining change would receive the answer as an argument.
//  4. Reading twice gives the same answer.
//
// The last two are tested in dry runs, which execute the script without changes.

// refuseIfOverwritten sets r.refusal for the first read that meets the conditions.
func (r *reviewer) refuseIfOverwritten(c *pastCall) {
	if r.refusal != nil || !r.checksumsShowOwnChange(c) {
		return
	}
	// Conditions 2 and 3.
	d := r.describe(c)
	expectsNewAnswer := c.mustReadAgain || d.Volatile
	if expectsNewAnswer || !r.passesAnswerOn(c) {
		return
	}
	// Condition 4.
	if second, answered := r.fetchAnswerAgain(c); answered && second.Value != r.hostAnswers[c.address().digest()].Value {
		return // the answer differs every time, like a new token
	}
	r.refusal = &OverwrittenError{Read: resume.Item{Work: d.Label, Host: d.Host}}
}

// checksumsShowOwnChange tests condition 1. It compares the answer at three times: when the script first read it, when the
// run stopped, and at present. A checksum is "" if this controller does not have it.
func (r *reviewer) checksumsShowOwnChange(c *pastCall) bool {
	present := r.log.checksumOf(r.presentAnswer(c).ChecksumText)
	first, atStop := r.log.recordedChecksum(c.Entry), r.log.recordedChecksum(c.atStop)
	if changedSinceStop := atStop != "" && atStop != present; changedSinceStop {
		return false
	}
	if first == "" {
		return c.atStop.Altered // the controller of the run has made the comparison when the run stopped
	}
	return first != present
}

// passesAnswerOn tests condition 3, with two variants of the answer whose strings are altered. If the text becomes an
// argument, "set password A" turns into "set password B": the number of changes stays, but one of them differs.
func (r *reviewer) passesAnswerOn(c *pastCall) bool {
	now := r.presentAnswer(c)
	work := r.dryRunWithAnswer(c, now.Value).plannedChanges()
	return slices.ContainsFunc([]string{now.WithLongerText, now.WithOtherText}, func(variant string) bool {
		other := r.dryRunWithAnswer(c, variant).plannedChanges()
		return len(other) == len(work) && !slices.Equal(other, work)
	})
}

// fetchAnswerAgain asks the host a second time. The cache of present answers, r.hostAnswers, keeps the earlier answer.
func (r *reviewer) fetchAnswerAgain(c *pastCall) (second Answer, answered bool) {
	digest := c.address().digest()
	cached := r.hostAnswers[digest]
	delete(r.hostAnswers, digest) // a dry run fetches the answers that are missing
	r.executeDryRun(&dryRun{replaysAll: true}, nil)
	second, answered = r.hostAnswers[digest]
	r.hostAnswers[digest] = cached
	return second, answered
}

// OverwrittenError refuses a resume that would use the run's own value in place of a lost answer.
type OverwrittenError struct {
	// Read describes the call. Its secrets are not masked.
	Read resume.Item
}

func (e *OverwrittenError) Error() string {
	return "the run cannot be resumed: " + strings.TrimPrefix(e.Read.Host+": ", ": ") + e.Read.Work +
		" now reads a different value, which the run itself may have written. " +
		"The first value is not available, because it is secret or is stored on another controller. " +
		"Restore that value on the host, or resume on the controller that has it. If the present value is correct, start a new run"
}
