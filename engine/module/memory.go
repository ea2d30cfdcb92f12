package module

import "errors"

// Lifetime says what makes a remembered value outdated, apart from its age.
type Lifetime int

const (
	// UntilWrite ends with any command that changes any host.
	UntilWrite Lifetime = iota
	// AcrossSettings outlasts changes that are marked Change.Setting, except deletions.
	AcrossSettings
)

// Memory is a Target that lets tasks share what they have read and parsed: for the whole plan, and for a few seconds
// while it is carried out.
type Memory interface {
	Remember(key string, lifetime Lifetime, read func() (any, error)) (any, error)
}

// Remember returns the value of a key, and calls read if there is none. The value is shared and must not be modified.
// It is not for a wait that polls.
func Remember[T any](t Target, key string, lifetime Lifetime, read func() (T, error)) (T, error) {
	m, ok := t.(Memory)
	if !ok {
		return read()
	}
	v, err := m.Remember(key, lifetime, func() (any, error) { return read() })
	value, _ := v.(T)
	return value, err
}

// Note caches a named flag with the lifetime AcrossSettings. Noted reads the flag.
func Note(t Target, fact string) {
	_, _ = Remember(t, fact, AcrossSettings, func() (bool, error) { return true, nil }) // it cannot fail
}

// Noted reports whether a fact is remembered.
func Noted(t Target, fact string) bool {
	noted, _ := Remember(t, fact, AcrossSettings, func() (bool, error) { return false, errNotNoted })
	return noted
}

var errNotNoted = errors.New("not noted")
