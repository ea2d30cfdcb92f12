package lua

import "github.com/pxrun/pxrun/internal/base/lazy"

// nameUse is how a script's text uses a name after a dot or a colon.
type nameUse uint8

const (
	assignedField nameUse = 1 << iota
	calledMethod
)

var fieldOrMethod = lazy.Compile(`\.(\w+)\s*=[^=]|:\s*(\w+)`)

// nameUses finds the field names that a script assigns and the method names that it calls. Scripts may add their own
// fields to guest tables, so a guest method whose name is assigned and never called is hidden. Otherwise `g.snapshots =
// g.snapshots or {}` would find the method instead of nil.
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

// addNameUses merges the name uses of a script, a library or a line of the interactive prompt into the session.
func (s *session) addNameUses(script *Script) {
	if s.uses == nil {
		s.uses = make(map[string]nameUse, len(script.uses))
	}
	for name, use := range script.uses {
		s.uses[name] |= use
	}
}
