package event

// The moments of a run that somebody can be told of, beside the statuses with which it ends.
const (
	MomentStarted   = "started"
	MomentPaused    = "paused"    // it waits for an approval
	MomentDone      = "done"      // it ended well, whether it changed anything or not
	MomentRecovered = "recovered" // it ended well, and the one before did not
	MomentLeftover  = "leftover"  // it ended and left temporary changes in place
)

// The moments of schedules.
const (
	MomentMissed    = "missed"    // a firing did not run within its window
	MomentAttention = "attention" // a scheduled run ended well, but left something for a person to do
	MomentSkipped   = "skipped"   // a firing was left out on purpose
	MomentTakeover  = "takeover"  // another controller continues a run
	MomentDrift     = "drift"     // a schedule has found a difference, or that one is gone
	MomentDigest    = "digest"    // the weekly summary
)

// Moments are all that can be asked for.
func Moments() []string {
	return []string{
		MomentStarted, MomentPaused, MomentDone, string(OK), string(Changed), string(Failed), string(Refused), string(Unreachable), string(Cancelled),
		string(Deferred), MomentRecovered, MomentLeftover, MomentMissed, MomentAttention, MomentSkipped, MomentTakeover, MomentDigest,
		MomentDrift,
	}
}
