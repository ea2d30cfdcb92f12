// Package wait lets real time pass.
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
