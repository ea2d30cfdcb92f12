package sshx

import (
	"context"
	"fmt"
	"sync"

	"github.com/pxrun/pxrun/internal/base/secret"
	"golang.org/x/crypto/ssh"
)

// Logins remembers how hosts were logged in to, so that only the first login asks for a password. A node refuses all keys
// early in a boot and during a join, and that is no reason to ask. The zero value is ready, and dialers may share it.
type Logins struct {
	keys keyring

	mu       sync.Mutex
	accounts map[string]*remoteAccount
	reached  map[string]bool // by keySet
	byKey    map[string]bool // by host name: whether the latest login needed only a key
	expected map[string]bool // by host name: see ExpectKeys
}

// remoteAccount is one user on one machine.
type remoteAccount struct {
	first chan struct{} // held by the login that asks the person
	proof *proof        // nil until a login has worked; guarded by Logins.mu
}

// proof is what a login needed besides keys and configured secrets.
type proof struct {
	password secret.String // as typed
	codes    []string      // the other questions: their answers are good only once
}

// ExpectKeys names hosts that an earlier process has logged in to with a key.
func (s *Logins) ExpectKeys(hosts []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, host := range hosts {
		set(&s.expected, host, true)
	}
}

// account finds the account of a login whose host key is accepted. The host key is part of it, so a typed password never goes to another
// machine, and a reinstalled one has a first login again. Name and address both lead to it: a host may move, and a jump
// host may have another name.
func (s *Logins) account(l *login) *remoteAccount {
	ep := l.ep
	id := ssh.FingerprintSHA256(l.hostKey.shown) + " " + ep.user + "@"
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.accounts[id+ep.name]
	if a == nil {
		a = s.accounts[id+ep.target()]
	}
	if a == nil {
		a = &remoteAccount{first: make(chan struct{}, 1)}
	}
	set(&s.accounts, id+ep.name, a)
	set(&s.accounts, id+ep.target(), a)
	return a
}

// known gives what an earlier login to an account needed; nil if this one is the first.
func (s *Logins) known(a *remoteAccount, l *login) *proof {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a.proof == nil && s.expected[l.ep.name] && len(l.offers) > 0 {
		return &proof{}
	}
	return a.proof
}

// welcome notes a login that has worked.
func (s *Logins) welcome(l *login) {
	a := s.account(l)
	s.mu.Lock()
	defer s.mu.Unlock()
	if a.proof == nil {
		a.proof = new(l.typed)
	}
	set(&s.reached, keySet(l.ep), true)
	set(&s.byKey, l.ep.name, l.accepted() != nil && !l.answered)
}

// keysSuffice reports whether the endpoint was logged in to with the keys that are open by now.
func (s *Logins) keysSuffice(ep endpoint) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reached[keySet(ep)]
}

func keySet(ep endpoint) string { return fmt.Sprintln(ep.user, ep.name, ep.target(), ep.identities) }

// forget is for a host that was reinstalled.
func (s *Logins) forget(ep endpoint) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.expected, ep.name)
	delete(s.reached, keySet(ep))
}

// LoggedInByKey reports whether the latest login to a host needed only a key.
func (d *Dialer) LoggedInByKey(host string) bool {
	d.logins.mu.Lock()
	defer d.logins.mu.Unlock()
	return d.logins.byKey[host]
}

func set[V any](m *map[string]V, key string, value V) {
	if *m == nil {
		*m = map[string]V{}
	}
	(*m)[key] = value
}

// take takes a lock that is a channel, unless ctx ends first.
func take(ctx context.Context, held chan struct{}) (unlock func(), err error) {
	select {
	case held <- struct{}{}:
		return func() { <-held }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}
