package engine

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestACrewDoesEverythingOnceWithinItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // which fails if a goroutine is left
		kept := newWorkerPool()
		defer kept.stopWorkers()
		for _, c := range []*workerPool{nil, kept, kept} {
			var begun atomic.Int32
			var caller sync.WaitGroup
			gate, done := make(chan struct{}), make([]int, 7)
			caller.Go(func() {
				c.each(len(done), 3, func(i int) {
					begun.Add(1)
					<-gate
					done[i]++
				})
			})
			synctest.Wait()
			require.EqualValues(t, 3, begun.Load())
			require.Panics(t, func() { c.each(1, 1, func(int) { panic("a crash reaches its own caller") }) })
			close(gate)
			caller.Wait()
			require.Equal(t, slices.Repeat([]int{1}, 7), done)
		}
	})
}
