package lua

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

// Suppose that a script has read "abc" from a file, and has failed later. Its resume reads the file again, and compares the two
// results. This file converts each result to a replay.Answer, which holds it in several forms:
//
//	Value                          JSON, for the comparison
//	Text                           abc, for the user
//	WithOtherText, WithLongerText  JSON of "0" and "abc1"; a dry run with these shows which later calls depend on the result
//
// In the JSON, a Lua table has "items" (its list) and "pairs" (alternating keys and values). A binary string has "bytes".

// encodeAnswer builds an answer from the values or the failure of a call that was just made.
func (s *session) encodeAnswer(l *lua.LState, name string, args, values []Value, failure error) replay.Answer {
	var stored storedResults
	if failure != nil {
		stored.Error = failure.Error()
		values = nil
	}
	defer l.SetTop(l.GetTop()) // pops what pushAll leaves on the Lua stack
	hasSecret := false
	noteSecret := func(text string) (refuse bool) { // The encoder passes each string to it, including the keys of tables.
		hasSecret = hasSecret || s.scopeOf(l).IsSecret(text)
		return false
	}
	var err error
	if stored.Values, err = (&encoder{s: s, isSecret: noteSecret}).encodeAll(s.pushAll(l, name, values)); err != nil {
		return replay.Answer{}
	}
	encoded := stored.text()
	answer := s.answerFromStored(l, args, encoded)
	answer.Secret = answer.Secret || hasSecret
	answer.ChecksumText = encoded // Only a result that was just read gets a checksum.
	// A command's exit status is an answer. Any other failure, such as a lost connection, says nothing about the host.
	_, exited := errors.AsType[*exitError](failure)
	answer.DoNotRecord = failure != nil && !exited
	return answer
}

// exitError is the failure of a command that has run to its end.
type exitError struct{ error }

// Unwrap gives the failure.
func (e *exitError) Unwrap() error { return e.error }

// answerFromStored builds an answer from the JSON of storedResults. Invalid JSON gives the zero value, an unknown answer.
func (s *session) answerFromStored(l *lua.LState, args []Value, text string) (a replay.Answer) {
	var stored storedResults
	if json.Unmarshal([]byte(text), &stored) != nil {
		return a
	}
	var texts []string
	a.Value = stored.textWithStrings(func(text string) string {
		texts = append(texts, text)
		return text
	})
	a.WithOtherText = stored.textWithStrings(func(string) string { return "0" })
	a.WithLongerText = stored.textWithStrings(func(text string) string { return text + "1" })
	if len(stored.Values) == 1 {
		a.SingleString, _ = stored.Values[0].(string)
	}
	a.Failed = stored.Error != ""
	// The strings are also checked one by one, because their encoding in JSON can hide a secret.
	texts = append(texts, stored.Error, a.Value)
	a.Secret = slices.ContainsFunc(texts, s.scopeOf(l).IsSecret)
	a.Text = cmp.Or(stored.Error, showStored(stored.Values))
	if optionsOf(args)["sensitive"] == true {
		a.Text = bullets // the mask for secrets
	}
	return a
}

// textWithStrings returns the JSON of the values and the error, with each string in the values changed.
func (r storedResults) textWithStrings(change func(string) string) string {
	values, _ := changeStrings(r.Values, change).([]any)
	return storedResults{Values: values, Error: r.Error}.text()
}

// changeStrings copies a stored value, and changes the strings in it except for the keys of tables.
func changeStrings(stored any, change func(string) string) any {
	switch v := stored.(type) {
	case string:
		return change(v)
	case []any:
		return lists.Map(v, func(item any) any { return changeStrings(item, change) })
	case map[string]any:
		v = maps.Clone(v)
		if v["items"] != nil {
			v["items"] = changeStrings(v["items"], change)
		}
		if encoded, isBinary := v["bytes"].(string); isBinary {
			data, _ := base64.StdEncoding.DecodeString(encoded) // the decoder reports a damaged value
			return storedString(change(string(data)))
		}
		if pairs, has := v["pairs"].([]any); has {
			pairs = slices.Clone(pairs)
			for i := 1; i < len(pairs); i += 2 {
				pairs[i] = changeStrings(pairs[i], change)
			}
			v["pairs"] = pairs
		}
		return v
	}
	return stored
}

// showStored writes a stored value for people. Strings are not quoted, so that secrets in them can be masked.
func showStored(stored any) string {
	switch v := stored.(type) {
	case nil:
		return "nil"
	case []any:
		return strings.Join(lists.Map(v, showStored), ", ")
	case map[string]any:
		items, _ := v["items"].([]any)
		parts := lists.Map(items, showStored)
		pairs, _ := v["pairs"].([]any)
		for i := 1; i < len(pairs); i += 2 {
			parts = append(parts, showStored(pairs[i-1])+" = "+showStored(pairs[i]))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	}
	return fmt.Sprint(stored)
}
