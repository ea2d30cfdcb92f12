// Package mountns keeps the mounts that only a process and its children see.
package mountns

import (
	"context"
	"strings"
	"sync"
)

type key struct{}

// Enter begins a namespace.
func Enter(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, &sync.Map{}) }

// Of are the file systems that were mounted in a process's namespace, by path; nil outside one.
func Of(ctx context.Context) *sync.Map {
	if ctx == nil {
		return nil
	}
	mounts, _ := ctx.Value(key{}).(*sync.Map)
	return mounts
}

// Covers reports whether a path lies in a file system that was mounted in a process's namespace.
func Covers(ctx context.Context, path string) bool {
	if mounts := Of(ctx); mounts != nil {
		for at := range mounts.Range {
			if point, _ := at.(string); strings.HasPrefix(path, point+"/") {
				return true
			}
		}
	}
	return false
}
