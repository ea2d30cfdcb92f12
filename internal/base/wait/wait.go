// Package wait waits for real time to pass, and for work that is done at once or in order.
package wait

import (
	"context"
	"time"
)

// Sleep waits for a time. If the context ends first, it returns the cause.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
