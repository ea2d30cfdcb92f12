package luatest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/lua"
)

// expectations are the functions that end a test when something is not as it should be. They show what they saw.
func (r *running) expectations() []lua.Func {
	note := lua.Param{Name: "note", Type: "string", Optional: true, Default: "", Doc: "a note to include in the failure message"}
	expect := func(name, doc, example string, params []lua.Param, check func(a, b lua.Value) error) lua.Func {
		return lua.Func{
			Name: "expect." + name, Doc: doc, Params: append(params, note), Errors: "the expectation fails", Example: example,
			Call: func(_ context.Context, args []lua.Value) ([]lua.Value, error) {
				err := check(args[0], args[1])
				if about := args[2].(string); err != nil && about != "" {
					err = fmt.Errorf("%s: %w", about, err)
				}
				return nil, err
			},
		}
	}
	text := lua.Param{Name: "text", Type: "string", Doc: "a string, such as the output of a run"}
	return []lua.Func{
		expect("equal", "Expects equal values; tables are compared by content.", `expect.equal(1 + 1, 2)`, []lua.Param{
			{Name: "have", Type: "any", Optional: true, Doc: "the actual value; nil counts as a value"},
			{Name: "want", Type: "any", Optional: true, Doc: "the expected value"},
		}, equal),
		expect("contains", "Expects a string to contain a substring, or a list to contain a value.", `expect.contains("pve1 is back", "back")`, []lua.Param{
			{Name: "whole", Type: "string|list", Doc: "a string, such as the output of a run, or a list"},
			{Name: "part", Type: "any", Doc: "the substring or value that must be present"},
		}, r.contains),
		expect("lacks", "The opposite of expect.contains.", `expect.lacks("pve1 is back", "failed")`, []lua.Param{
			{Name: "whole", Type: "string|list", Doc: "a string, such as the output of a run, or a list"},
			{Name: "part", Type: "any", Doc: "the substring or value that must be absent"},
		}, r.lacks),
		expect("matches", "Expects a regular expression to match part of a string. "+
			"The syntax is the same as in regex.match.", `expect.matches("lag 3s", [[lag \d+s]])`, []lua.Param{
			text, {Name: "pattern", Type: "string", Doc: "the expression; (?m) lets ^ and $ match at line boundaries"},
		}, r.matches),
	}
}

func equal(have, want lua.Value) error {
	if reflect.DeepEqual(have, want) {
		return nil
	}
	return fmt.Errorf("the values differ\n  have: %s\n  want: %s", show(have), show(want))
}

func holds(whole, part lua.Value) (bool, error) {
	list, isList := whole.([]lua.Value)
	if isList {
		return slices.ContainsFunc(list, func(v lua.Value) bool { return reflect.DeepEqual(v, part) }), nil
	}
	word, ok := part.(string)
	if !ok || word == "" {
		return false, errors.New("argument 2 (part) must be a non-empty string")
	}
	return strings.Contains(whole.(string), word), nil
}

func (r *running) contains(whole, part lua.Value) error {
	found, err := holds(whole, part)
	if err != nil || found {
		return err
	}
	return fmt.Errorf("%s is not in %s", show(part), r.quote(whole))
}

func (r *running) lacks(whole, part lua.Value) error {
	found, err := holds(whole, part)
	if err != nil || !found {
		return err
	}
	return fmt.Errorf("%s is in %s", show(part), r.quote(whole))
}

func (r *running) matches(text, pattern lua.Value) error {
	expression, err := regexp.Compile(pattern.(string))
	if err != nil {
		return err
	}
	if expression.MatchString(text.(string)) {
		return nil
	}
	return fmt.Errorf("%s does not match %s", pattern, r.quote(text))
}

// mostLines is how many lines of a text a message has at most.
const mostLines = 20

// quote shows what something was looked for in, unless it is the output that is shown with every failure.
func (r *running) quote(whole lua.Value) string {
	text, ok := whole.(string)
	if !ok {
		return show(whole)
	}
	if r.shown(text) {
		return "the output of the last run"
	}
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	if len(lines) == 1 {
		return show(text)
	}
	if len(lines) > mostLines {
		lines = append([]string{"…"}, lines[len(lines)-mostLines:]...)
	}
	return "\n  " + strings.Join(lines, "\n  ")
}

// show writes a value as a message has it.
func show(v lua.Value) string {
	switch v := v.(type) {
	case nil:
		return "nil"
	case secret.String:
		return v.String()
	case fmt.Stringer:
		return v.String()
	case *lua.Function:
		return "a function"
	case string:
		return strconv.Quote(v)
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	case []lua.Value, map[string]lua.Value:
		var text strings.Builder
		e := json.NewEncoder(&text)
		e.SetEscapeHTML(false)
		if e.Encode(plain(v)) == nil {
			return strings.TrimSpace(text.String())
		}
	}
	return fmt.Sprint(v)
}

// plain leaves of a table what can be shown.
func plain(v lua.Value) lua.Value {
	switch v := v.(type) {
	case []lua.Value:
		list := make([]lua.Value, len(v))
		for i := range v {
			list[i] = plain(v[i])
		}
		return list
	case map[string]lua.Value:
		named := map[string]lua.Value{}
		for name := range v {
			named[name] = plain(v[name])
		}
		return named
	case nil, bool, float64, string:
		return v
	}
	return show(v)
}
