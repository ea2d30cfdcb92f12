package certainty

import (
	"slices"
	"sync"

	"github.com/pxrun/pxrun/internal/plan/traits"
)

// Changes collects the changes of a plan or run. The zero value is empty, and it is safe for concurrent use.
type Changes struct {
	mu  sync.RWMutex
	all []*Change
	// byHost and unforeseen are indexes that avoid a search of all changes. unforeseen holds the changes for which
	// bypassesForecasts is true.
	byHost             map[string][]*Change
	bypassingForecasts []*Change
}

// Add notes a change.
func (cs *Changes) Add(c Change) {
	if c.Reach == traits.Nothing {
		return
	}
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.byHost == nil {
		cs.byHost = map[string][]*Change{}
	}
	cs.all = append(cs.all, &c)
	cs.byHost[c.Host] = append(cs.byHost[c.Host], &c)
	if c.bypassesForecasts() {
		cs.bypassingForecasts = append(cs.bypassingForecasts, &c)
	}
}

// Affecting returns the newest change that passes the filter counts and may affect the reader, or nil. It prefers a
// change for which IsDirect is true.
func (cs *Changes) Affecting(r Reader, counts func(*Change) bool) (found *Change) {
	for _, c := range slices.Backward(cs.candidates(r)) {
		if !c.Affects(r) || !counts(c) {
			continue
		}
		if c.IsDirect() || r.Reach == traits.Anything {
			return c
		}
		if found == nil {
			found = c
		}
	}
	return found
}

func (cs *Changes) candidates(r Reader) []*Change {
	cs.mu.RLock()
	defer cs.mu.RUnlock()
	switch {
	case r.Reach == traits.Nothing:
		return nil
	case r.Reach == traits.Objects:
		return cs.bypassingForecasts
	case r.SeesOtherHosts():
		return cs.all
	}
	return cs.byHost[r.Host]
}
