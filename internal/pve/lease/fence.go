package lease

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Fence refuses a mutating command once another controller may have taken over. Confirm guards the start of a change; Fence guards the rest of
// it, and reverts, against a controller that was suspended in between. It costs nothing while the leases are renewed on time.
func (l *Locker) Fence(ctx context.Context, host string) error {
	for key := range l.held.Range {
		h, _ := key.(*holding)
		var err error
		if h.lapsed() && h.covers(host) {
			err = h.Confirm(ctx, host)
		}
		h.mu.Lock()
		if h.fenced {
			err = h.gone
		}
		h.mu.Unlock()
		if err != nil {
			return err
		}
	}
	return nil
}

// IsCommand reports whether c is one of the lease's own commands, which must not pass through Fence.
func IsCommand(c transport.Command) bool { return c.Script == script }

func (h *holding) covers(host string) bool {
	return slices.Contains(h.hosts, host) || slices.Contains(h.spare, host)
}

// lapsed reports whether the lease may have run out since any host last proved it. The monotonic clock stops during a suspend, so the wall
// clock counts too. A renewal leaves the cluster's lease alone while five sixths of it are left.
func (h *holding) lapsed() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.l.cfg.Now()
	for _, p := range h.known {
		if max(now.Sub(p.at), now.Round(0).Sub(p.at.Round(0)).Abs()) < h.l.cfg.TTL*3/4 {
			return false
		}
	}
	return true
}
