package transport

import "context"

type afreshKey struct{}

// Afresh returns a context whose reads are all sent to the host. Use it to confirm an earlier answer.
func Afresh(ctx context.Context) context.Context { return context.WithValue(ctx, afreshKey{}, true) }

// WantsFresh reports whether a read must not get a stored or shared answer.
func WantsFresh(ctx context.Context) bool { return ctx.Value(afreshKey{}) != nil }
