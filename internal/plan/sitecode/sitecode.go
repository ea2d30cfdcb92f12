// Package sitecode lets a plan be made without running the commands and scripts of the site (ADR 122). The choice
// travels in the context, so that it holds for every load and every cluster of a command.
package sitecode

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
)

// ErrSkipped is what a module's Read returns if only the site's code could tell the task's result.
var ErrSkipped = errors.New("needs the site's own code, which was not run")

type key struct{}

type skipped struct {
	mu  sync.Mutex
	all map[string]bool
}

// Forbid returns a context in which no code of the site may run.
func Forbid(ctx context.Context) context.Context {
	return context.WithValue(ctx, key{}, &skipped{all: map[string]bool{}})
}

// Forbidden reports whether the context comes from Forbid.
func Forbidden(ctx context.Context) bool { return ctx.Value(key{}) != nil }

// Skip reports whether the caller must not run a piece of the site's code. If so, the plan lists it as what.
func Skip(ctx context.Context, what string) bool {
	s, forbidden := ctx.Value(key{}).(*skipped)
	if forbidden {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.all[what] = true
	}
	return forbidden
}

// Skipped lists what was not run so far, sorted.
func Skipped(ctx context.Context) []string {
	s, forbidden := ctx.Value(key{}).(*skipped)
	if !forbidden {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.all))
}
