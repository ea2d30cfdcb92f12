// Package memo keeps the results of pure functions of a text. The whole text is the key, so a result is never stale.
package memo

import (
	"strings"
	"sync"
)

// Of has the results of one function. It is safe for concurrent use.
type Of[T any] struct {
	// Limit is the number of results at which all are forgotten, since a server runs for months.
	Limit int

	mu      sync.Mutex
	results map[string]T
}

// Get calls compute only for a new text. All callers share the result, and must not change it.
func (m *Of[T]) Get(text string, compute func(string) T) T {
	m.mu.Lock()
	defer m.mu.Unlock()
	result, known := m.results[text]
	if known {
		return result
	}
	if m.results == nil || len(m.results) >= m.Limit {
		m.results = map[string]T{}
	}
	text = strings.Clone(text) // A part of a large answer must not keep that answer in memory.
	m.results[text] = compute(text)
	return m.results[text]
}
