package lua

import (
	"context"

	"github.com/pxrun/pxrun/internal/base/secret"
	lua "github.com/yuin/gopher-lua"
)

// secretObject is a secret in a script: it can be handed to host functions, joined to texts, and compared.
type secretObject struct{ text secret.String }

// bullets are what a script sees of a secret.
const bullets = "•••"

// Class is the secrets' own.
func (secretObject) Class() string { return "secret" }

// String is what tostring and print show.
func (secretObject) String() string { return bullets }

func isSecret(v lua.LValue) bool {
	u, ok := v.(*lua.LUserData)
	if !ok {
		return false
	}
	_, ok = u.Value.(secretObject)
	return ok
}

func secretClass() Class {
	return Class{
		Name: typeSecret, Doc: "A secret. `tostring` and `print` show it as " + bullets + ". Concatenating a secret and a string with `..` produces a new secret, " +
			"as in `\"Bearer \" .. secret(\"token\")`. " +
			"Comparing a secret and a string with `==` is always false. Any other operation raises an error, and so does a function that accepts no secrets.",
		Methods: []Func{{
			Name: "equals", Doc: "Compares the secret with a string, such as the content of a file.",
			Params:  []Param{{Name: "text", Type: typeText + "|" + typeSecret, Optional: true, Doc: "the string to compare; nil never matches"}},
			Returns: []Param{{Name: "same", Type: typeBool, Doc: "whether they are the same"}},
			Example: `if not secret("db_password"):equals(hosts()[1]:read("/etc/db_password")) then print("the password differs") end`,
			Call: func(_ context.Context, args []Value) ([]Value, error) {
				return []Value{args[1] != nil && args[0].(secretObject).text.Reveal() == hidden(args[1]).Reveal()}, nil
			},
		}},
	}
}

// join is the operator `..` where a side is a secret: the whole is one too.
func (s *session) join(l *lua.LState) int {
	var parts [2]string
	for i := range parts {
		v := l.Get(i + 1)
		if o, ok := objectOf(v, typeSecret); ok {
			parts[i] = o.(secretObject).text.Reveal()
		} else if parts[i] = stringOf(v); !lua.LVCanConvToString(v) {
			l.RaiseError("attempt to concatenate a %s value", v.Type())
		}
	}
	n := len(parts[0]) + len(parts[1])
	s.alloc(l, int64(n)+objectCost)
	s.work(l, n/64)
	l.Push(s.object(secretObject{secret.New(parts[0] + parts[1])}))
	return 1
}

// forbid makes every operator on secrets but .. an error that says what to do instead.
func (s *session) forbid(meta *lua.LTable) {
	for event, what := range map[string]string{
		"__eq": "compared", "__lt": "compared", "__le": "compared", "__len": "used with the # operator",
		"__call": "called", "__index": "indexed", "__newindex": "changed", "__add": "used in arithmetic", "__sub": "used in arithmetic",
		"__mul": "used in arithmetic", "__div": "used in arithmetic", "__mod": "used in arithmetic", "__pow": "used in arithmetic", "__unm": "used in arithmetic",
	} {
		meta.RawSetString(event, s.state.NewFunction(func(l *lua.LState) int {
			l.RaiseError("a secret cannot be %s; it can be passed to host functions, concatenated with the .. operator, and compared with secret:equals(text)", what)
			return 0
		}))
	}
	meta.RawSetString("__concat", s.state.NewFunction(s.join))
}
