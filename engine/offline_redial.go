package engine

import (
	"context"
	"time"
)

// A run can skip a Proxmox VE node that is switched off. Somebody may switch it on during the run, so its connection (link) is
// retried in the background.

const redialPause = 2 * time.Second

// redialOffline connects to a skipped node as soon as it is switched on, so that the gates can read it. Until then,
// tasks get the last error at once instead of waiting for a connection timeout on every read.
func (e *Engine) redialOffline(ctx context.Context, b *book, name string) {
	k, err := e.links.of(b.rb.Site, name)
	if err != nil {
		return
	}
	k.offline.Store(true)
	defer k.offline.Store(false)
	for e.cfg.Clock.Sleep(ctx, redialPause) == nil {
		// Without true, connect would return the error of the last attempt instead of dialing again.
		if k.connect(ctx, true) == nil {
			return
		}
	}
}

// offlineError is the last error of a link that redialOffline looks after; nil for any other.
func (k *link) offlineError() error {
	if !k.offline.Load() {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.err
}
