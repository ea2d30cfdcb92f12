package wait

import (
	"context"
	"time"
)

// WithGrace returns a context that ends some time after ctx, or when stop is called.
func WithGrace(ctx context.Context, grace time.Duration) (_ context.Context, stop func()) {
	graced, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	unregister := context.AfterFunc(ctx, func() {
		_ = Sleep(graced, grace) // stop ends it
		cancel(context.Cause(ctx))
	})
	return graced, func() {
		unregister()
		cancel(nil)
	}
}
