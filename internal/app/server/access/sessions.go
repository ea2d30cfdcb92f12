package access

import (
	"crypto/rand"
	"sync"
	"time"
)

// Grant is the access that a credential gives, for as long as the credential lasts. The zero value is invalid.
type Grant struct {
	Person Person
	valid  func() bool
}

// Valid checks the credential again.
func (g Grant) Valid() bool { return g.valid != nil && g.valid() }

// Vouch returns the grant of a credential that is checked only once, such as a signature.
func Vouch(p Person) Grant { return Grant{p, func() bool { return true }} }

// maxSessions is how many sessions a credential has before a new one replaces the oldest.
const maxSessions = 500

// Sessions are the browsers that have signed in. They are kept in memory only. The zero value is ready for use.
type Sessions struct {
	mu       sync.Mutex
	byDigest map[string]session
}

type session struct {
	grant   Grant
	expires time.Time
}

// Start returns the secret of a new session, which ends after its lifetime or with its grant.
func (s *Sessions) Start(g Grant, lifetime time.Duration) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byDigest == nil {
		s.byDigest = map[string]session{}
	}
	now := time.Now().Round(0) // the monotonic clock stands still while a laptop sleeps
	s.prune(g.Person, now)
	secret := rand.Text()
	s.byDigest[digest(secret)] = session{g, now.Add(lifetime)}
	return secret
}

// Find returns the grant of a session, or the zero grant.
func (s *Sessions) Find(secret string) Grant {
	key := digest(secret)
	found, ok := s.lookup(key)
	if !ok {
		return Grant{}
	}
	return Grant{found.grant.Person, func() bool {
		_, ok := s.lookup(key)
		return ok
	}}
}

// End ends a session, if it exists.
func (s *Sessions) End(secret string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byDigest, digest(secret))
}

func (s *Sessions) lookup(key string) (session, bool) {
	s.mu.Lock()
	found := s.byDigest[key]
	s.mu.Unlock()
	return found, time.Now().Before(found.expires) && found.grant.Valid()
}

// prune drops expired sessions, and makes space for one more of p.
func (s *Sessions) prune(p Person, now time.Time) {
	count, oldest := 0, ""
	for key, other := range s.byDigest {
		if !now.Before(other.expires) {
			delete(s.byDigest, key)
		} else if other.grant.Person == p {
			count++
			if oldest == "" || other.expires.Before(s.byDigest[oldest].expires) {
				oldest = key
			}
		}
	}
	if count >= maxSessions {
		delete(s.byDigest, oldest)
	}
}
