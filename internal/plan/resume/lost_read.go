package resume

// Suppose that a run reads a setting as 10, lowers it to 1, and fails before it restores the 10. The first answer is lost if it
// was secret, or is stored on another controller. A resume that simply read again would get 1, and "restore" that.

// LostRead has the facts about a read whose first answer is lost, and after which the run has made changes.
type LostRead struct {
	// These are digests of the answer: when the run first read it, when the run stopped, and now. An unknown digest is "".
	First, AtStop, Present string

	AlteredAtStop bool // the run found a different answer when it stopped
	Varies        bool // a different answer is expected, as for the time or a new token
	NotWritten    bool // no remaining work would write the answer to a host
}

// IsOverwritten reports whether the resume would use the run's own value in place of the first answer. No choice makes that safe.
func (r LostRead) IsOverwritten() bool {
	changedBySomebodyElse := r.AtStop != "" && r.AtStop != r.Present
	if changedBySomebodyElse || r.Varies || r.NotWritten {
		return false
	}
	if r.First == "" {
		return r.AlteredAtStop
	}
	return r.First != r.Present
}

// The refusal of an overwritten read. OverwrittenProblem follows the name of the read.
const (
	OverwrittenProblem = " now reads a different value, which the run itself may have written. " +
		"The first value is not available, because it may be secret or is stored on another controller"
	OverwrittenFix = "restore that value on the host, or resume on the controller that has it. If the present value is correct, start a new run"
)
