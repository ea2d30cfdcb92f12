package engine

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/engine/module"
)

// memory caches the values that tasks have read from hosts, so that other tasks can reuse them. See module.Memory.
type memory struct{ values, counters sync.Map }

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

// Remember implements module.Memory.
func (t *target) Remember(key string, lifetime module.Lifetime, read func() (any, error)) (any, error) {
	l := t.e.links
	now, writes := t.e.cfg.Clock.Now(), l.writes.Load()
	if found, ok := l.memory.values.Load(key); ok {
		cached, _ := found.(cachedValue)
		isRecent := t.run == nil || now.Sub(cached.at) <= fresh // values do not age during planning
		isUnaffected := lifetime == module.AcrossSettings || cached.writes == writes
		if isRecent && isUnaffected {
			return cached.value, nil
		}
	}
	epoch, noChangeRunning := l.calm.quiet()
	value, err := read()
	// Cache the value only if no change ran during the read. Otherwise the value may already be outdated.
	if epochAfter, _ := l.calm.quiet(); err == nil && noChangeRunning && epochAfter == epoch {
		l.memory.values.Store(key, cachedValue{value, now, writes})
	}
	return value, err
}
