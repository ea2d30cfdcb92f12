package input

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// MaxDepth is how deeply JSON and YAML may be nested.
const MaxDepth = 100

var errTooDeep = fmt.Errorf("the value is nested deeper than %d levels", MaxDepth)

// JSON reads one value as nil, bool, string, json.Number, []any or map[string]any. Of duplicate keys the last one counts.
func JSON(raw []byte) (any, error) {
	text, err := Text(raw)
	if err != nil {
		return nil, err
	}
	// Unlike a Decoder, Unmarshal rejects text after the value and knows the place where a truncated one ends.
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(json.RawMessage))); ok {
		return nil, fmt.Errorf("%w (line %d)", syntax, 1+bytes.Count(text[:max(0, syntax.Offset-1)], []byte("\n")))
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	var v any
	if err := decoder.Decode(&v); err != nil {
		return nil, err
	}
	return v, checkLimits(v, 0)
}

// StrictJSON is JSON for settings that people write: a duplicate key is an error.
func StrictJSON(raw []byte) (any, error) {
	v, err := JSON(raw)
	if err != nil {
		return nil, err
	}
	text := Normalize(raw)
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	return v, checkKeys(decoder, text)
}

// checkKeys reads one value of a valid text.
func checkKeys(decoder *json.Decoder, text []byte) error {
	open, err := decoder.Token()
	if _, nested := open.(json.Delim); err != nil || !nested {
		return err
	}
	line := func(offset int64) int { return 1 + bytes.Count(text[:offset], []byte("\n")) }
	seen := map[json.Token]int64{}
	for decoder.More() {
		if open == json.Delim('{') {
			key, err := decoder.Token()
			if err != nil {
				return err
			}
			if first, twice := seen[key]; twice {
				return fmt.Errorf("line %d: duplicate key %q, already set on line %d", line(decoder.InputOffset()), key, line(first))
			}
			seen[key] = decoder.InputOffset()
		}
		if err := checkKeys(decoder, text); err != nil {
			return err
		}
	}
	_, err = decoder.Token()
	return err
}

func checkLimits(v any, depth int) error {
	if depth > MaxDepth {
		return errTooDeep
	}
	var items []any
	switch v := v.(type) {
	case json.Number:
		if NumberTooLarge(string(v)) {
			return fmt.Errorf("numbers may have up to %d digits", maxDigits)
		}
	case []any:
		items = v
	case map[string]any:
		items = slices.Collect(maps.Values(v))
	}
	for _, item := range items {
		if err := checkLimits(item, depth+1); err != nil {
			return err
		}
	}
	return nil
}

const maxDigits = 400

// NumberTooLarge reports whether a decimal number would fill the memory when it is written out: 1e999999999.
func NumberTooLarge(number string) bool {
	mantissa, exponent, _ := strings.Cut(strings.ToLower(number), "e")
	n, err := strconv.Atoi(cmp.Or(strings.TrimLeft(exponent, "+-"), "0"))
	return len(mantissa) > maxDigits || err != nil || n > maxDigits
}
