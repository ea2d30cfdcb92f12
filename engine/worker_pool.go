package engine

import (
	"sync"
	"sync/atomic"

	"github.com/sourcegraph/conc"
	"github.com/sourcegraph/conc/panics"
)

// workerPool reuses goroutines from one task to the next. A task needs a deep stack, and growing a new stack for each
// host costs more than running a small task.
type workerPool struct {
	idle       chan func()
	goroutines conc.WaitGroup
}

func newWorkerPool() *workerPool { return &workerPool{idle: make(chan func())} }

// stopWorkers ends the goroutines. It must not be called while the method each is running.
func (c *workerPool) stopWorkers() {
	close(c.idle)
	c.goroutines.Wait()
}

// each calls do for 0 to n-1, at most limit at a time, and waits for all calls. It is safe for concurrent use. A nil
// pool uses temporary goroutines.
func (c *workerPool) each(n, limit int, do func(i int)) {
	if c == nil {
		c = newWorkerPool()
		defer c.stopWorkers()
	}
	var next atomic.Int64
	var working sync.WaitGroup
	var crashes panics.Catcher
	job := func() {
		defer working.Done()
		for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
			crashes.Try(func() { do(i) })
		}
	}
	for range min(n, limit) {
		working.Add(1)
		c.start(job)
	}
	working.Wait()
	crashes.Repanic()
}

func (c *workerPool) start(job func()) {
	select {
	case c.idle <- job:
	default:
		c.goroutines.Go(func() {
			job()
			for job := range c.idle {
				job()
			}
		})
	}
}
