package certainty

import (
	"slices"
	"sync"

	"github.com/pxrun/pxrun/internal/plan/traits"
)

// Changes collects what the tasks of a plan or run may change. For each later task, the engine calls Affecting to learn
// whether one of these changes makes that task's plan uncertain. The zero value is empty, and is safe for concurrent
// use.
type Changes struct {
	mu  sync.RWMutex
	all []*Change
	// The other fields are indexes that avoid a search of all changes.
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

// Affecting returns the newest relevant change that may alter what a task reads, or nil. It prefers a direct change,
// such as one that names the very file that the task reads.
func (cs *Changes) Affecting(r Reader, isRelevant func(*Change) bool) (found *Change) {
	for _, c := range slices.Backward(cs.candidates(r)) {
		if !c.Affects(r) || !isRelevant(c) {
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
