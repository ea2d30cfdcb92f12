package engine

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/engine/module"
)

// memory caches the values that tasks have read from hosts, so that other tasks can reuse them. See module.Memory.
type memory struct{ values, counters sync.Map }

// maxCacheAge applies during a run. Values do not age during planning.
const maxCacheAge = fresh

type cachedValue struct {
	value  any
	at     time.Time
	writes uint64 // how many commands had changed a host before the read
}

func (m *memory) clear() { m.values.Clear() }

// Counter returns a named counter that all tasks share. Unlike a cached value, it is never invalidated.
func (t *target) Counter(name string) *atomic.Int64 {
	found, _ := t.e.links.memory.counters.LoadOrStore(name, new(atomic.Int64))
	n, _ := found.(*atomic.Int64)
	return n
}

// Remember implements module.Memory. It reuses a cached value if that is recent, and no write can have affected it.
func (t *target) Remember(key string, lifetime module.Lifetime, read func() (any, error)) (any, error) {
	l := t.e.links
	now, writes := t.e.cfg.Clock.Now(), l.writes.Load()
	if found, ok := l.memory.values.Load(key); ok {
		cached, _ := found.(cachedValue)
		isRecent := t.isPlanning() || now.Sub(cached.at) <= maxCacheAge
		// A value with AcrossSettings survives writes of configuration. Any other change clears the whole cache.
		isUnaffected := lifetime == module.AcrossSettings || cached.writes == writes
		if isRecent && isUnaffected {
			return cached.value, nil
		}
	}
	// The epoch advances with each module.Change, whereas writes counts single commands.
	epoch, noChangeRunning := l.calm.quiet()
	value, err := read()
	// Cache the value only if no change ran during the read. Otherwise the value may already be outdated.
	if epochAfter, _ := l.calm.quiet(); err == nil && noChangeRunning && epochAfter == epoch {
		l.memory.values.Store(key, cachedValue{value, now, writes})
	}
	return value, err
}
