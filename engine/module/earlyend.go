package module

import "context"

// EarlyEndReporter is a Module that has something to report even if a run fails before its task. For example, guests_running is
// near the end of an upgrade, and warns of guests that no longer run.
type EarlyEndReporter interface {
	// ReportEarlyEnd is called by the engine at the end of a failed run, for each task that was not reached. It may read the hosts
	// and call t.Warn, but cannot change anything. It is not called after an interrupt.
	ReportEarlyEnd(ctx context.Context, t Target)
}
