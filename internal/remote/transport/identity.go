package transport

import (
	"maps"
	"slices"
	"strconv"
)

// Identity tells commands apart: two with the same identity do the same thing to the same host.
type Identity struct {
	script string // apart from the rest, so that it is not copied
	rest   string
	limit  int // an abridged answer does not serve a read that needs all of it
}

// Identity identifies the command. Every text in it stands behind its length, so that no two commands can look alike.
func (c Command) Identity() Identity {
	if len(c.Env)+len(c.Argv)+len(c.Stdin) == 0 && c.Request == nil {
		return Identity{script: c.Script, limit: c.limit(Stdout)}
	}
	b := appendCount(make([]byte, 0, 256), len(c.Env))
	if len(c.Env) > 0 {
		for _, name := range slices.Sorted(maps.Keys(c.Env)) {
			b = appendCounted(appendCounted(b, name), c.Env[name])
		}
	}
	b = appendCount(b, len(c.Argv))
	for _, word := range c.Argv {
		b = appendCounted(b, word)
	}
	b = appendCounted(b, c.Request.digest())
	return Identity{c.Script, string(append(b, c.Stdin...)), c.limit(Stdout)}
}

func appendCount(b []byte, n int) []byte { return append(strconv.AppendInt(b, int64(n), 10), ':') }

func appendCounted(b []byte, s string) []byte { return append(appendCount(b, len(s)), s...) }
