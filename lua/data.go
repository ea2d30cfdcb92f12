package lua

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/secret"
	"go.yaml.in/yaml/v4"
)

// maxText bounds the texts that are decoded or searched by functions that cannot be interrupted.
const maxText = 1 << 20

func short(text string) error {
	if len(text) > maxText {
		return fmt.Errorf("the text has %d bytes; the limit is %s", len(text), size(maxText))
	}
	return nil
}

// data are the functions on texts and values.
func data() []Func {
	text := Param{Name: "text", Type: typeText, Doc: "up to 1 MiB"}
	value := []Param{{Name: "value", Type: typeAny, Doc: "the value; a table with the keys 1 to n is a list. " +
		"`{}` is an object, but an empty list that pxrun returned, such as `json.decode(\"[]\")`, stays a list"}}
	return []Func{
		{
			Name: "json.decode", Doc: "Parses JSON. Objects and lists become tables, null becomes nil.",
			Params: []Param{text}, Returns: value, Errors: "the text is not valid JSON",
			Example: `local size = json.decode('{"size": 3}').size`, Call: onText(decodeJSON),
		},
		{
			encodes: true,
			Name:    "json.encode", Doc: "Encodes a value as JSON, with sorted keys.",
			Params: value, Returns: []Param{text}, Errors: "the value contains a function, an object or a secret; the text is too long",
			Example: `local text = json.encode({name = "pve1", ids = {1, 2}})`,
			Call: func(_ context.Context, args []Value) ([]Value, error) {
				if err := writable(args[0]); err != nil {
					return nil, err
				}
				var b bytes.Buffer
				e := json.NewEncoder(&b)
				e.SetEscapeHTML(false)
				if err := e.Encode(args[0]); err != nil {
					return nil, err
				}
				written := strings.TrimSuffix(b.String(), "\n")
				return []Value{written}, short(written)
			},
		},
		{
			Name: "yaml.decode", Doc: "Parses one YAML document. Mappings and lists become tables, null becomes nil.",
			Params: []Param{text}, Returns: value, Errors: "the text is not valid YAML",
			Example: `local size = yaml.decode("size: 3").size`, Call: onText(decodeYAML),
		},
		{
			encodes: true,
			Name:    "yaml.encode", Doc: "Encodes a value as YAML.",
			Params: value, Returns: []Param{text}, Errors: "the value contains a function, an object or a secret; the text is too long",
			Example: `local text = yaml.encode({name = "pve1"})`,
			Call: func(_ context.Context, args []Value) ([]Value, error) {
				if err := writable(args[0]); err != nil {
					return nil, err
				}
				written, err := encodeYAML(args[0])
				return []Value{written}, errors.Join(err, short(written))
			},
		},
	}
}

func onText(f func(text string) (Value, error)) func(context.Context, []Value) ([]Value, error) {
	return func(_ context.Context, args []Value) ([]Value, error) {
		text := args[0].(string)
		if err := short(text); err != nil {
			return nil, err
		}
		v, err := f(text)
		return []Value{v}, err
	}
}

// decodeJSON replaces bytes that are not UTF-8: its input is mostly the output of commands, where one old comment must not stop a script.
func decodeJSON(text string) (Value, error) {
	decoded, err := input.Decode([]byte(text))
	if err != nil {
		return nil, err
	}
	v, err := input.JSON([]byte(strings.ToValidUTF8(string(decoded), "\ufffd")))
	return withFloats(v), err
}

func decodeYAML(text string) (Value, error) {
	v, err := input.YAML([]byte(text))
	return withFloats(v), err
}

// withFloats turns the numbers of decoded data into Lua's, in place.
func withFloats(v Value) Value {
	switch v := v.(type) {
	case json.Number:
		n, _ := v.Float64() // out of range is infinite, as in Lua
		return n
	case []Value:
		for i, item := range v {
			v[i] = withFloats(item)
		}
	case map[string]Value:
		for name, item := range v {
			v[name] = withFloats(item)
		}
	}
	return v
}

// withIntegers turns whole numbers into integers, in place. YAML would write a large float with an exponent.
func withIntegers(v Value) Value {
	switch v := v.(type) {
	case float64:
		if v == math.Trunc(v) && math.Abs(v) < 1<<63 {
			return int64(v)
		}
	case []Value:
		for i, item := range v {
			v[i] = withIntegers(item)
		}
	case map[string]Value:
		for name, item := range v {
			v[name] = withIntegers(item)
		}
	}
	return v
}

func encodeYAML(v Value) (string, error) {
	var b bytes.Buffer
	e := yaml.NewEncoder(&b)
	e.SetIndent(2)
	if err := errors.Join(e.Encode(withIntegers(v)), e.Close()); err != nil {
		return "", err
	}
	return b.String(), nil
}

// plain refuses what has no place in a text.
func plain(v Value) error {
	switch v := v.(type) {
	case secret.String:
		return errors.New("a secret cannot be converted to a string")
	case hostObject:
		return errors.New("a host cannot be converted to a string; use host.name")
	case *Function, Object:
		return fmt.Errorf("%s cannot be converted to a string", kindOf(v))
	case float64:
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return fmt.Errorf("%v cannot be converted to a string", v)
		}
	case []Value:
		for i, item := range v {
			if err := plain(item); err != nil {
				return fmt.Errorf("[%d]: %w", i+1, err)
			}
		}
	case map[string]Value:
		for _, name := range keysOf(v) {
			if err := plain(v[name]); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return nil
}

// writable refuses what has no place in a text, and what would make one of more than maxText: one long text may stand
// in a table a thousand times.
func writable(v Value) error {
	if err := plain(v); err != nil {
		return err
	}
	if length(v) > maxText {
		return fmt.Errorf("the text would be larger than %s", size(maxText))
	}
	return nil
}

// length is the least that a value takes in a text, in bytes.
func length(v Value) int {
	n := 1
	switch v := v.(type) {
	case string:
		n += len(v)
	case []Value:
		for _, item := range v {
			n += length(item)
		}
	case map[string]Value:
		for name, item := range v {
			n += len(name) + length(item)
		}
	}
	return n
}

// clock are the functions of time.
func clock(env Environment) []Func {
	seconds := Param{Name: "seconds", Type: typeNumber, Doc: "seconds since 1970 in UTC"}
	return append([]Func{
		{
			Name: "time.now", Doc: "The current time.", Returns: []Param{seconds}, Example: `local before = time.now()`,
			Call: func(context.Context, []Value) ([]Value, error) {
				return []Value{float64(env.Now().UnixMilli()) / 1000}, nil
			},
			builtin: timeNow,
		},
		{
			Name: "time.format", Doc: "Formats a time as a string, in UTC.",
			Params:  []Param{seconds, {Name: "layout", Type: typeText, Optional: true, Default: time.RFC3339, Doc: "a Go time layout, not strftime: \"2006-01-02 15:04\""}},
			Returns: []Param{{Name: "text", Type: typeText, Doc: "the time"}}, Errors: "the time is outside the years 1 to 9999",
			Example: `print(time.format(0, "2006-01-02"))`,
			Call: func(_ context.Context, args []Value) ([]Value, error) {
				n := args[0].(float64)
				if math.IsNaN(n) || n < -62135596800 || n > 253402300799 {
					return nil, errors.New("the time is outside the years 1 to 9999")
				}
				layout := args[1].(string)
				if len(layout) > 200 {
					return nil, errors.New("the layout is longer than 200 characters")
				}
				if err := checkLayout(layout); err != nil {
					return nil, err
				}
				return []Value{time.UnixMilli(int64(n * 1000)).UTC().Format(layout)}, nil
			},
		},
		{
			Name: "time.parse", Doc: "Parses a time. A time without an offset is treated as UTC.",
			Params: []Param{
				{Name: "text", Type: typeText, Doc: "the time"},
				{Name: "layout", Type: typeText, Optional: true, Default: "", Doc: "a Go time layout; " +
					"the default accepts RFC 3339, \"2006-01-02 15:04:05\", \"2006-01-02\", or the format of openssl"},
			},
			Returns: []Param{seconds}, Errors: "the text does not match the layout",
			Example: `local expires = time.parse("Nov  2 10:00:00 2027 GMT")`,
			Call:    parseTime,
		},
		{
			Name: "time.sleep", Doc: "Sleeps for a fixed time. To wait for a condition, use the `wait` function.",
			Params: []Param{{Name: "duration", Type: typeDuration, Doc: "how long to sleep"}},
			Errors: "the script times out", Example: `time.sleep("10ms")`,
			Call: func(ctx context.Context, args []Value) ([]Value, error) {
				return nil, env.Sleep(ctx, args[0].(time.Duration))
			},
		},
	}, osFuncs()...)
}

func parseTime(_ context.Context, args []Value) ([]Value, error) {
	layouts := []string{time.RFC3339, "2006-01-02 15:04:05", time.DateOnly, "Jan _2 15:04:05 2006 MST"}
	if layout := args[1].(string); layout != "" {
		if err := checkLayout(layout); err != nil {
			return nil, err
		}
		layouts = []string{layout}
	}
	text := strings.TrimSpace(args[0].(string))
	for _, layout := range layouts {
		if t, err := time.Parse(layout, text); err == nil {
			return []Value{float64(t.UnixMilli()) / 1000}, nil
		}
	}
	return nil, fmt.Errorf("%q does not match the layout %s", humanize.Shorten(text, 60), strings.Join(layouts, ", "))
}
