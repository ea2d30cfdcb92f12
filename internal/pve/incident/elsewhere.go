package incident

import (
	"context"
	"sync"
)

type (
	elsewhereKey struct{}
	dismissedKey struct{}
)

// LookElsewhere returns the incidents of the other clusters that have a run's update. Its error names the unread ones.
type LookElsewhere func(context.Context) ([]Incident, error)

// WithElsewhere gives a run such a look.
func WithElsewhere(ctx context.Context, look LookElsewhere) context.Context {
	return context.WithValue(ctx, elsewhereKey{}, look)
}

// Elsewhere takes that look, if the run has one.
func Elsewhere(ctx context.Context) (found []Incident, dismissed []Dismissed, err error) {
	look, ok := ctx.Value(elsewhereKey{}).(LookElsewhere)
	if !ok {
		return nil, nil, nil
	}
	var mu sync.Mutex
	found, err = look(context.WithValue(ctx, dismissedKey{}, func(more []Dismissed) {
		mu.Lock()
		defer mu.Unlock()
		dismissed = append(dismissed, more...)
	}))
	return found, dismissed, err
}

// ReportDismissed passes another cluster's dismissed events to the run that has called Elsewhere, if any.
func ReportDismissed(ctx context.Context, events []Dismissed) {
	if report, ok := ctx.Value(dismissedKey{}).(func([]Dismissed)); ok {
		report(events)
	}
}
