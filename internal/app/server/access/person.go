package access

import (
	"context"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Person is who sent a request. The zero value is somebody who has not signed in.
type Person struct {
	Name string `json:"name"`
	Role Role   `json:"role,omitempty"`
	// Via names the credential without disclosing it: "link", "token ID" or "oidc SUBJECT".
	Via string `json:"via,omitempty"`
}

// May reports whether the person has at least the role.
func (p Person) May(role Role) bool {
	return role == Public || role >= Look && p.Role >= role
}

type personKey struct{}

// WithPerson returns a context in which PersonOf returns p.
func WithPerson(ctx context.Context, p Person) context.Context {
	return context.WithValue(ctx, personKey{}, p)
}

// PersonOf returns who sent the request that ctx belongs to.
func PersonOf(ctx context.Context) Person {
	p, _ := ctx.Value(personKey{}).(Person)
	return p
}

const maxNameLength = 255

// checkName refuses names that could be misread in a journal, in a terminal or on a command line.
func checkName(name string) error {
	unprintable := func(r rune) bool { return !unicode.IsPrint(r) || r == utf8.RuneError }
	if name == "" || len(name) > maxNameLength || name[0] == '-' || name != strings.TrimSpace(name) || strings.ContainsFunc(name, unprintable) {
		return fmt.Errorf("invalid name %.40q: use printable characters, such as ada or ada@example.org", name)
	}
	return nil
}
