package forms

import (
	"hash/maphash"
	"sync"
)

// memoLimit bounds a memo, since a server reads for months.
const memoLimit = 4096

var memoSeed = maphash.MakeSeed()

// memo remembers a verdict for each text. The nodes of a cluster give mostly the same lines, and a regular expression
// costs far more than a hash. The zero value is ready, and is safe for concurrent use.
type memo struct {
	mu     sync.Mutex
	byHash map[uint64]bool
}

// recall returns the verdict on the text with this hash. It calls judge only if the text is new.
func (m *memo) recall(hash uint64, judge func() bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	verdict, isKnown := m.byHash[hash]
	if isKnown {
		return verdict
	}
	if m.byHash == nil || len(m.byHash) >= memoLimit {
		m.byHash = map[uint64]bool{}
	}
	verdict = judge()
	m.byHash[hash] = verdict
	return verdict
}

// isFlawless reports whether an answer has the shape, and has no warnings to remove. known has the shape's earlier verdicts.
func (s shape) isFlawless(known *memo, answer []byte) bool {
	return known.recall(maphash.Bytes(memoSeed, answer), func() bool {
		text, unknown := s(string(answer))
		return unknown == "" && len(text) == len(answer)
	})
}
