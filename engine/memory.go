package engine

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/engine/module"
)

// Many tasks of a runbook may need the same value from a host, such as a parsed configuration. With Remember, the first task
// reads the value, and the others reuse it until one of these happens:
//
//  1. The value gets too old. It ages only during a run, not during planning.
//  2. A command writes to any host. A value with the lifetime module.AcrossSettings survives that.
//  3. The engine clears the whole cache, for example after a change that does more than write a setting.

// memory is what the tasks of an engine share.
type memory struct{ values, counters sync.Map }

// maxCacheAge is a few seconds, as for all cached reads of a run.
const maxCacheAge = fresh

type cachedValue struct {
	value  any
	readAt time.Time
	writes uint64 // how many commands had written to a host by then
}

// Remember implements module.Memory. It returns the cached value for key, or else calls read.
func (t *target) Remember(key string, lifetime module.Lifetime, read func() (any, error)) (any, error) {
	shared := t.e.links
	now, writes := t.e.cfg.Clock.Now(), shared.writes.Load()
	if found, ok := shared.memory.values.Load(key); ok {
		cached, _ := found.(cachedValue)
		isRecent := t.isPlanning() || now.Sub(cached.readAt) <= maxCacheAge
		isUnaffected := lifetime == module.AcrossSettings || cached.writes == writes
		if isRecent && isUnaffected {
			return cached.value, nil
		}
	}
	// A parallel task may make a change during the read. The value may then be outdated at once, so it is not cached.
	// calm.quiet returns a number that grows with each change, and whether no change is running.
	changesBefore, wasIdle := shared.calm.quiet()
	value, err := read()
	if changesAfter, _ := shared.calm.quiet(); err == nil && wasIdle && changesAfter == changesBefore {
		shared.memory.values.Store(key, cachedValue{value: value, readAt: now, writes: writes})
	}
	return value, err
}

func (m *memory) clear() { m.values.Clear() }

// Counter returns a named counter that all tasks share. Unlike a cached value, it is never invalidated.
func (t *target) Counter(name string) *atomic.Int64 {
	found, _ := t.e.links.memory.counters.LoadOrStore(name, new(atomic.Int64))
	n, _ := found.(*atomic.Int64)
	return n
}

// dropCachedReads empties the read cache of each host that the target has used.
func (t *target) dropCachedReads() { t.lookAgain() }

func (e *Engine) dropAllCachedReads() { e.links.forget(everyHost) }
