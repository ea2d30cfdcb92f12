package incident

import "context"

type elsewhereKey struct{}

// LookElsewhere returns the incidents of the other clusters that have a run's update. Its error names the unread ones.
type LookElsewhere func(context.Context) ([]Incident, error)

// WithElsewhere gives a run such a look.
func WithElsewhere(ctx context.Context, look LookElsewhere) context.Context {
	return context.WithValue(ctx, elsewhereKey{}, look)
}

// Elsewhere takes that look, if the run has one.
func Elsewhere(ctx context.Context) ([]Incident, error) {
	if look, ok := ctx.Value(elsewhereKey{}).(LookElsewhere); ok {
		return look(ctx)
	}
	return nil, nil
}
