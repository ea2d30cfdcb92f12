package access

import (
	"context"
	"maps"
	"sync"
)

type notesKey struct{}

type notes struct {
	mu     sync.Mutex
	values map[string]string
}

// Note adds a detail to the outcome of the current act in the audit log, such as the ID of the run that it started.
// The value must not be a secret.
func Note(ctx context.Context, key, value string) {
	if n, ok := ctx.Value(notesKey{}).(*notes); ok {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.values[key] = value
	}
}

// CollectNotes returns a context for Note, and a function that returns what has been noted in it.
func CollectNotes(ctx context.Context) (context.Context, func() map[string]string) {
	n := &notes{values: map[string]string{}}
	return context.WithValue(ctx, notesKey{}, n), func() map[string]string {
		n.mu.Lock()
		defer n.mu.Unlock()
		return maps.Clone(n.values)
	}
}
