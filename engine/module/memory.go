package module

import "errors"

// Lifetime says what makes a remembered value outdated, apart from its age.
type Lifetime int

const (
	// UntilWrite ends with any command that changes any host.
	UntilWrite Lifetime = iota
	// AcrossSettings survives changes that only write configuration (Change.Setting), such as a new user. It ends with any other
	// change, and with a deletion.
	AcrossSettings
)

// Remember returns the value of a key, and calls read if there is none. Errors are not cached. The value is shared and must not
// be modified. Do not use it to poll for a change, because it would return the old value. During planning, a value does not age.
// During a run, it expires after a few seconds. An import, which has no target, passes nil and always reads.
func Remember[T any](t Target, key string, lifetime Lifetime, read func() (T, error)) (T, error) {
	if t == nil {
		return read()
	}
	v, err := t.Memory().Remember(key, lifetime, func() (any, error) { return read() })
	value, _ := v.(T)
	return value, err
}

// Note sets a named flag with the lifetime AcrossSettings, for example to tell later tasks that an object exists.
func Note(t Target, fact string) {
	_, _ = Remember(t, fact, AcrossSettings, func() (bool, error) { return true, nil }) // it cannot fail
}

// Noted reports whether Note has set a flag.
func Noted(t Target, fact string) bool {
	noted, _ := Remember(t, fact, AcrossSettings, func() (bool, error) { return false, errNotNoted })
	return noted
}

// errNotNoted keeps Noted from caching false, which a later Note could not replace.
var errNotNoted = errors.New("not noted")
