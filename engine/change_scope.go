package engine

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/inventory"
)

// changeScope implements module.ChangeScope.
type changeScope struct {
	t *target

	mu       sync.Mutex
	deferred []func(context.Context, error)
}

// applyInScope calls a change's Apply, and then the functions that Apply has deferred.
func (t *target) applyInScope(ctx context.Context, c module.Change) (err error) {
	if t.e.cfg.ChangeLocker == nil {
		return c.Apply(ctx, t)
	}
	s := &changeScope{t: t}
	defer func() {
		for _, end := range slices.Backward(s.deferred) {
			within, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseWithin)
			end(within, err)
			cancel()
		}
	}()
	return c.Apply(module.WithScope(ctx, s), t)
}

func (s *changeScope) Target() module.Target { return s.t }

func (s *changeScope) Defer(end func(context.Context, error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deferred = append(s.deferred, end)
}

func (s *changeScope) Lease(ctx context.Context, name string, nodes []string) (release func(), _ error) {
	e, b := s.t.e, s.t.b
	cluster, _ := b.rb.Site.Cluster(name)
	hosts := lists.Map(nodes, func(node string) inventory.Host { h, _ := b.rb.Site.Host(node); return h })
	var ahead atomic.Pointer[func(string) ([]command, int)]
	lease, err := e.cfg.ChangeLocker.Acquire(ctx, e.owner(b.rb.Name), cluster, hosts, e.connect(b.rb.Site, &ahead))
	if err != nil {
		return nil, err
	}
	return e.keep(context.WithoutCancel(ctx), lease, func(lost error) { s.t.run.stop(lost) }), nil
}
