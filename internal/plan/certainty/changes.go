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
	all []*Change // oldest first
	// The other fields are indexes that avoid a search of all changes.
	byHost             map[string][]*Change
	bypassingForecasts []*Change // commands and writes to /etc/pve, whose effect on Proxmox VE's objects no module foresees
}

// Add notes a change, unless its Reach (the extent of what it may write) is nothing.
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

// Affecting returns a relevant change that may alter what a task reads, or nil. It chooses the most likely cause: the
// newest direct change (a command, or a write to the path that is read), or else the newest indirect one.
func (cs *Changes) Affecting(r Reader, isRelevant func(*Change) bool) *Change {
	readsAnything := r.Reach == traits.Anything // then no change is a more likely cause than another
	var newestIndirect *Change
	for _, c := range slices.Backward(cs.candidates(r)) {
		if !c.Affects(r) || !isRelevant(c) {
			continue
		}
		if c.IsDirect() || readsAnything {
			return c
		}
		if newestIndirect == nil {
			newestIndirect = c
		}
	}
	return newestIndirect
}

// candidates returns the index that has all changes which may affect the reader. The lists only grow, so the result
// can be read without the lock.
func (cs *Changes) candidates(r Reader) []*Change {
	cs.mu.RLock()
	defer cs.mu.RUnlock()
	switch {
	case r.Reach == traits.Nothing:
		return nil
	case r.Reach == traits.Objects: // it reads guests, storages or the like, whose modules foresee all other changes
		return cs.bypassingForecasts
	case r.SeesOtherHosts(): // for example through a shared file
		return cs.all
	}
	return cs.byHost[r.Host]
}
