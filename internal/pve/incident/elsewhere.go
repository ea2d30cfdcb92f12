package incident

import "context"

type elsewhereKey struct{}

// WithElsewhere gives a run a look at the other clusters that have its update.
func WithElsewhere(ctx context.Context, look func(context.Context) []Incident) context.Context {
	return context.WithValue(ctx, elsewhereKey{}, look)
}

// Elsewhere takes that look, if the run has one.
func Elsewhere(ctx context.Context) []Incident {
	if look, ok := ctx.Value(elsewhereKey{}).(func(context.Context) []Incident); ok {
		return look(ctx)
	}
	return nil
}
