package wait

import "github.com/sourcegraph/conc/pool"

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
