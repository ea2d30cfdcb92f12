package access

import (
	"crypto/rand"
	"errors"
	"sync"
)

// Link signs in whoever can read the server's terminal, as an administrator. Each secret works once, because a URL
// stays in the browser's history and in its command line.
type Link struct {
	person   Person
	announce func(secret string)

	mu     sync.Mutex
	secret string
}

// NewLink announces the first secret, and a new one whenever one has been used.
func NewLink(person string, announce func(secret string)) *Link {
	l := &Link{person: Person{Name: person, Role: Administer, Via: "link"}, announce: announce}
	l.renew()
	return l
}

// Redeem uses a secret up. A nil Link accepts none.
func (l *Link) Redeem(secret string) (Grant, error) {
	if l == nil {
		return Grant{}, errors.New("this server does not accept a token in a link")
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !sameSecret(secret, l.secret) {
		return Grant{}, errors.New("the link is invalid or was already used: open the latest link that pxrun serve printed")
	}
	l.renew()
	return Vouch(l.person), nil
}

func (l *Link) renew() {
	l.secret = tokenPrefix + rand.Text()
	l.announce(l.secret)
}
