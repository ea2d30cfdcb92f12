package module

import "context"

// EarlyEndReporter is a Module whose findings must be known even if the run ends before its task.
type EarlyEndReporter interface {
	// ReportEarlyEnd reads and warns. It cannot change anything, and is not called after an interrupt.
	ReportEarlyEnd(ctx context.Context, t Target)
}
