package lua

import (
	"bytes"

	"github.com/yuin/gopher-lua/ast"
	"github.com/yuin/gopher-lua/parse"
)

// A script may store its own fields in the table of a guest:
//
//	g.snapshots = g.snapshots or {}
//
// Guests also have a method called snapshots, so this line would find that method instead of nil. guestMetatable therefore
// hides a method if the script assigns its name and never calls it. This file finds those names in the script's text.

// nameUse is a set of flags that say how a script uses a name.
type nameUse uint8

const (
	assignedField nameUse = 1 << iota // x.name = …
	calledMethod                      // x:name(…)
)

// nameUses finds the fields that a script assigns and the methods that it calls. It reads tokens, so that strings, comments
// and white space make no difference.
func nameUses(src []byte) map[string]nameUse {
	uses := map[string]nameUse{}
	scanner := parse.NewScanner(bytes.NewReader(parserInput(src)), "")
	var lexer parse.Lexer
	var beforePrevious, previous ast.Token
	for {
		token, err := scanner.Scan(&lexer)
		switch {
		case err != nil, token.Type == parse.EOF:
			return uses
		case previous.Type == ':':
			uses[token.Str] |= calledMethod
		case beforePrevious.Type == '.' && token.Type == '=':
			uses[previous.Str] |= assignedField
		}
		beforePrevious, previous = previous, token
	}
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
