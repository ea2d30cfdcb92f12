package lua

import (
	"hash/fnv"
	"math/rand/v2"

	lua "github.com/yuin/gopher-lua"
)

// This file provides the generators behind math.random. They derive from the run's seed, so that a resumed script draws
// the same numbers as in its first attempt.

// randomOf returns the random number generator of a Lua thread. In a runbook, each step and each item of parallel() has
// its own generator, so the numbers depend neither on which steps a resume skips nor on the order of the items.
func (s *session) randomOf(l *lua.LState) *rand.Rand {
	if s.random[s.randomScope(l)] == nil {
		s.seedRandom(l, 0)
	}
	return s.random[s.randomScope(l)]
}

// randomScope names the step or item of parallel() that a thread is in. It is "" outside a runbook.
func (s *session) randomScope(l *lua.LState) string {
	if s.root == nil {
		return ""
	}
	return s.scopeOf(l).Name()
}

// seedRandom restarts the thread's generator. scriptSeed is the argument of math.randomseed, or 0.
func (s *session) seedRandom(l *lua.LState, scriptSeed uint64) {
	scope, seed := s.randomScope(l), s.call.Seed
	if scope != "" {
		sum := fnv.New64a()
		_, _ = sum.Write([]byte(scope))
		seed ^= sum.Sum64()
	}
	if s.random == nil {
		s.random = map[string]*rand.Rand{}
	}
	s.random[scope] = rand.New(rand.NewPCG(seed, scriptSeed)) //nolint:gosec // math.random must repeat for a seed
}
