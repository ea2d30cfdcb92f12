package engine

import (
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
)

// censusLog holds the censuses that modules have recorded in this process. A census lists the guests that were running
// on a node at one time.
type censusLog struct {
	mu  sync.Mutex
	all []module.Census
}

func (l *censusLog) add(r module.Record) {
	if c, ok := r.(module.Census); ok {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.all = append(l.all, c)
	}
}

// Censuses implements module.Upgrade.
func (t *target) Censuses() []module.Census {
	var past []module.Census
	if t.e.cfg.Past != nil {
		past = t.e.cfg.Past.Censuses
	}
	t.e.censuses.mu.Lock()
	defer t.e.censuses.mu.Unlock()
	return slices.Concat(past, t.e.censuses.all)
}
