package web

import (
	"context"
	"slices"
	"sync"
)

// hub runs one producer for all who watch the same view. The zero value is ready.
type hub struct {
	mu     sync.Mutex
	topics map[string]*topic
}

// topic holds only the newest frame of a view: nothing queues up behind a slow watcher.
type topic struct {
	watchers int // guarded by the hub
	stop     context.CancelFunc
	stopped  chan struct{}

	mu      sync.Mutex
	frame   frame
	changed chan struct{}
}

// join starts produce for the first watcher. The last one to leave stops it and waits for it.
func (h *hub) join(ctx context.Context, key string, produce func(context.Context, *topic)) (_ *topic, leave func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.topics[key]
	if t == nil {
		t = &topic{stopped: make(chan struct{}), changed: make(chan struct{})}
		ctx, t.stop = context.WithCancel(context.WithoutCancel(ctx))
		if h.topics == nil {
			h.topics = map[string]*topic{}
		}
		h.topics[key] = t
		go func() {
			defer close(t.stopped)
			produce(ctx, t)
		}()
	}
	t.watchers++
	return t, func() {
		if h.leave(key, t) {
			t.stop()
			<-t.stopped
		}
	}
}

func (h *hub) leave(key string, t *topic) (last bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if t.watchers--; t.watchers == 0 {
		delete(h.topics, key)
	}
	return t.watchers == 0
}

func (t *topic) publish(f frame) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !slices.Equal(f, t.frame) {
		close(t.changed)
		t.frame, t.changed = f, make(chan struct{})
	}
}

// latest is nil before the first frame. The channel is closed when there is a newer one.
func (t *topic) latest() (frame, <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.frame, t.changed
}
