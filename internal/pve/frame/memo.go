package frame

import "sync"

// memoSize bounds a memo: some scripts contain times or names, and a server runs for months.
const memoSize = 256

// memo keeps the results of a pure function. A run sends the same few scripts hundreds of times.
type memo[T any] struct {
	mu      sync.Mutex
	results map[string]T
}

var (
	inlinedCommands memo[inlined]
	packedScripts   memo[string]
)

func (m *memo[T]) get(text string, compute func(string) T) T {
	m.mu.Lock()
	defer m.mu.Unlock()
	result, known := m.results[text]
	if known {
		return result
	}
	if m.results == nil || len(m.results) >= memoSize {
		m.results = map[string]T{}
	}
	m.results[text] = compute(text)
	return m.results[text]
}
