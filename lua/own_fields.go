package lua

import "github.com/pxrun/pxrun/internal/base/lazy"

// nameUse is how a script's text uses a name after a dot or a colon.
type nameUse uint8

const (
	assignedField nameUse = 1 << iota
	calledMethod
)

var fieldOrMethod = lazy.Compile(`\.(\w+)\s*=[^=]|:\s*(\w+)`)

// nameUses lets a script keep its own fields on guests. A method whose name it assigns and never calls reads as nil, as
// `g.snapshots = g.snapshots or {}` expects.
func nameUses(src []byte) map[string]nameUse {
	uses := map[string]nameUse{}
	for _, m := range fieldOrMethod.FindAllSubmatch(src, -1) {
		if m[1] != nil {
			uses[string(m[1])] |= assignedField
		} else {
			uses[string(m[2])] |= calledMethod
		}
	}
	return uses
}

// addNameUses adds a script, a library or a line of the prompt to what the session has loaded.
func (s *session) addNameUses(script *Script) {
	if s.uses == nil {
		s.uses = make(map[string]nameUse, len(script.uses))
	}
	for name, use := range script.uses {
		s.uses[name] |= use
	}
}
