package wait

import (
	"context"

	"github.com/sourcegraph/conc/pool"
)

// All calls f for each element, for at most some at once, and returns the results in the order of the list.
// A panic in f goes on in the caller.
func All[E, V any](list []E, atOnce int, f func(E) V) []V {
	results := make([]V, len(list))
	work := pool.New().WithMaxGoroutines(max(atOnce, 1))
	for i, e := range list {
		work.Go(func() { results[i] = f(e) })
	}
	work.Wait()
	return results
}

// InOrder runs steps one after another, until one fails.
func InOrder(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}
