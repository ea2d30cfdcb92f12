package lua

import (
	"hash/fnv"
	"math/rand/v2"

	lua "github.com/yuin/gopher-lua"
)

// randomOf returns the random number generator of a Lua thread. In a runbook, each step and each item of parallel() has
// its own generator, so the numbers depend neither on which steps a resume skips nor on the order of the items.
func (s *session) randomOf(l *lua.LState) *rand.Rand {
	if s.random[s.randomScope(l)] == nil {
		s.seedRandom(l, 0)
	}
	return s.random[s.randomScope(l)]
}

func (s *session) randomScope(l *lua.LState) string {
	if s.root == nil {
		return ""
	}
	return s.scopeOf(l).Name()
}

// seedRandom starts the thread's source anew, from the run's seed and the script's.
func (s *session) seedRandom(l *lua.LState, own uint64) {
	scope, seed := s.randomScope(l), s.call.Seed
	if scope != "" {
		sum := fnv.New64a()
		_, _ = sum.Write([]byte(scope))
		seed ^= sum.Sum64()
	}
	if s.random == nil {
		s.random = map[string]*rand.Rand{}
	}
	s.random[scope] = rand.New(rand.NewPCG(seed, own)) //nolint:gosec // math.random must repeat for a seed
}
