package ha

import (
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
)

// WritesWithin is how old the status of an HA daemon can be that still runs: it writes every ten seconds.
// ha-manager status has the same limit.
const WritesWithin = 30 * time.Second

// Silence judges the time at which an HA daemon has written its status, which is zero if it never has. now is by the clock of
// the daemon's node. The result continues a sentence about the daemon, and is "" if the daemon is alive.
func Silence(written, now time.Time, limit time.Duration) string {
	switch age := now.Sub(written); {
	case written.IsZero():
		return "has never reported its status"
	case age > limit:
		return "has not updated its status for " + humanize.Span(age.Round(time.Second))
	case age < -limit:
		return "has a status dated " + humanize.Span(age.Abs().Round(time.Second)) +
			" in the future because the node's clock was set back: cannot determine whether it is running"
	}
	return ""
}
