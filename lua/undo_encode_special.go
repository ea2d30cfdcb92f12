package lua

import (
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/undo"
	lua "github.com/yuin/gopher-lua"
)

// The variables of a script's undo function are recorded in the journal, so that another process can run the function.
// That process first runs the script's preamble: the code before the first call that may access a host or a server.
// This file decides how each value is recorded:
//
//  1. A table of the script is recorded field by field.
//  2. A function, a library or a known secret cannot be stored. The preamble must have made it, and the journal gets
//     the preambleMarker.
//  3. A string that only looks secret gets that marker too if the preamble has made it. Otherwise it is stored in a
//     private file on the controller.
//  4. Anything else is written as it is.
//
// The variables are therefore encoded once at the end of the preamble, with c.scanOnly set. That scan serves only to fill
// c.recreatable with the values that the preamble has made.

// encodeSpecial is the encoder's hook. path names the value, such as "config.token". If done is false, the encoder
// writes the value to the journal as it is.
func (c *undoCapture) encodeSpecial(path string, v lua.LValue) (stored any, done bool, err error) {
	if t, isTable := v.(*lua.LTable); isTable && !c.session.isLibrary(t) {
		stored, err = c.encodeScriptTable(path, t)
		return stored, true, err
	}
	text, isText := v.(lua.LString)
	_, isFunction := v.(*lua.LFunction)
	unstorable := isFunction || isSecret(v) || c.session.isLibrary(v) || (isText && c.session.isSecretText(string(text)))
	if !unstorable && !isText {
		// Rule 4 applies, as to a number or a boolean.
		return nil, false, nil
	}
	if c.scanOnly {
		c.recreatable[path] = v
	}
	if unstorable {
		stored, err = c.encodeUnstorable(path, v)
		return stored, true, err
	}
	return c.encodeIfSuspect(path, string(text))
}

// encodeScriptTable applies rule 1.
func (c *undoCapture) encodeScriptTable(path string, t *lua.LTable) (any, error) {
	if !c.scanOnly {
		// In a plan, the result of a call may be a placeholder that gets its fields on first use. Recording it is such a use.
		c.session.resolvePlaceholder(c.thread, t, "")
	}
	return c.encodeTable(path, c.captureTable(t))
}

// encodeUnstorable applies rule 2.
func (c *undoCapture) encodeUnstorable(path string, v lua.LValue) (any, error) {
	if madeByPreamble := c.recreatable[path] == v; !madeByPreamble {
		return nil, fmt.Errorf("%s is a function or a secret: set it before the script first uses a host or a server", path)
	}
	if f, isFunction := v.(*lua.LFunction); isFunction {
		writtenInGo, visited := f.IsG, c.functions[f]
		if !writtenInGo && !visited { // the preamble recreates its code, but not its variables
			return c.encodeFunction(path, f)
		}
	}
	return preambleMarker, nil
}

// encodeIfSuspect applies rule 3. It leaves a harmless string to the encoder.
func (c *undoCapture) encodeIfSuspect(path, text string) (stored any, done bool, err error) {
	madeByPreamble := c.recreatable[path] == lua.LString(text)
	switch {
	case madeByPreamble && looksSecret(path, text):
		return preambleMarker, true, nil
	case madeByPreamble: // it is recorded anyway, because the site may be edited before the undo runs
		return nil, false, nil
	case looksSecret(path, text) || c.session.isConfidential(text):
		stored, err = c.encodePrivate(path, text)
		return stored, true, err
	}
	return nil, false, nil
}

// isLibrary reports whether a value is one of Lua's or pxrun's functions, or a table of them.
func (s *session) isLibrary(v lua.LValue) bool {
	t, isTable := v.(*lua.LTable)
	if !isTable {
		f, isFunction := v.(*lua.LFunction)
		return isFunction && f.IsG
	}
	functions, others := 0, 0
	t.ForEach(func(_, field lua.LValue) {
		if f, isFunction := field.(*lua.LFunction); isFunction && f.IsG {
			functions++
		} else if field.Type() != lua.LTNumber { // a library may have constants, such as math.pi
			others++
		}
	})
	return t == s.state.G.Global || t == s.guestMeta || (functions > 0 && others == 0)
}

func (s *session) isSecretText(text string) bool {
	recorder, ok := s.environment().Undos.(undo.Recorder)
	return secret.InText(text) || (ok && recorder.IsSecret(text))
}

// looksSecret reports whether a text may be a secret, by the name of its variable or as the address of a webhook.
func looksSecret(path, text string) bool {
	if isTableKey := strings.HasSuffix(path, keySuffix); isTableKey {
		return false
	}
	name := path[strings.LastIndex(path, ".")+1:]
	isURL := strings.Contains(text, "://")
	return secret.ByName(name, text) || strings.EqualFold(name, "authorization") || (isURL && secret.LooksRandom(text))
}
