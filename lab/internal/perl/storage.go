package perl

import "context"

type onlyStorageKey struct{ node string }

// WithOnlyStorage is the context of a program whose storage_info takes the other storages of a node for disabled.
func WithOnlyStorage(ctx context.Context, node, id string) context.Context {
	return context.WithValue(ctx, onlyStorageKey{node}, id)
}

// OnlyStorage is that storage, or "".
func OnlyStorage(ctx context.Context, node string) string {
	id, _ := ctx.Value(onlyStorageKey{node}).(string)
	return id
}
