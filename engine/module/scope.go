package module

import "context"

// ChangeScope lets a change keep other runs off a cluster on which its own run does not work. It travels in the context of
// Change.Apply, so that a safety check finds it whichever module or script has called the check.
type ChangeScope interface {
	// Target is that of the change.
	Target() Target
	// Lease takes the lease of a cluster through some of its nodes, without waiting, and renews it until release is called.
	// The run may already hold that lease, and then keeps it. If the lease is lost, the run stops.
	Lease(ctx context.Context, cluster string, nodes []string) (release func(), err error)
	// Defer calls a function after Apply has returned, also after an interrupt. The last one is called first.
	Defer(func(ctx context.Context, failure error))
}

type scopeKey struct{}

// WithScope returns the context for a change's Apply.
func WithScope(ctx context.Context, s ChangeScope) context.Context {
	return context.WithValue(ctx, scopeKey{}, s)
}

// ScopeOf returns nil outside a change, and in a run that takes no lease.
func ScopeOf(ctx context.Context) ChangeScope {
	s, _ := ctx.Value(scopeKey{}).(ChangeScope)
	return s
}
