package forms

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/unread"
)

// document is one JSON value that has the required members. Lines around the value are removed.
//
// A requirement is a path such as "ids.*.node", in which * stands for all members or elements, and ? follows an optional
// member. "=a|b" after the path lists the known words, and "=#" requires a number.
func document(requirements ...string) shape {
	outline := outlineOf(requirements)
	return func(text string) (string, string) {
		if outline.clearlyDescribes(text) {
			return text, ""
		}
		root, source := findJSON(unread.FiniteJSON(text))
		if source == "" {
			return text, firstContent(text)
		}
		for _, requirement := range requirements {
			path, words, _ := strings.Cut(requirement, "=")
			if part, ok := meets(root, strings.Split(path, "."), words); !ok {
				shown, _ := json.Marshal(part) // it was decoded from JSON
				return "", string(shown)
			}
		}
		if source == strings.TrimSpace(text) {
			return text, ""
		}
		return source, ""
	}
}

// orEmpty also allows an object without members.
func orEmpty(s shape) shape {
	return func(text string) (string, string) {
		if strings.TrimSpace(text) == "{}" {
			return text, ""
		}
		return s(text)
	}
}

// findJSON decodes the first object or array that starts a line.
func findJSON(text string) (root any, source string) {
	for text = strings.TrimSpace(text); text != ""; _, text, _ = strings.Cut(text, "\n") {
		if text[0] != '{' && text[0] != '[' {
			continue
		}
		decoder := json.NewDecoder(strings.NewReader(text))
		if decoder.Decode(&root) == nil {
			return root, text[:decoder.InputOffset()]
		}
		if text[0] == '{' { // a part of a damaged document must not pass for the whole
			break
		}
	}
	return nil, ""
}

// meets checks one requirement, and returns the innermost part that fails it.
func meets(v any, path []string, words string) (part any, ok bool) {
	if len(path) == 0 {
		return v, isOneOf(v, words)
	}
	object, isObject := v.(map[string]any)
	if path[0] == "*" {
		elements, isArray := v.([]any)
		for _, key := range slices.Sorted(maps.Keys(object)) {
			elements = append(elements, object[key])
		}
		for _, element := range elements {
			if part, ok = meets(element, path[1:], words); !ok {
				return part, false
			}
		}
		return v, isObject || isArray || v == nil
	}
	key, optional := strings.CutSuffix(path[0], "?")
	member, found := object[key]
	if !found {
		return v, isObject && optional
	}
	if part, ok = meets(member, path[1:], words); !ok {
		return map[string]any{key: part}, false
	}
	return nil, true
}

func isOneOf(v any, words string) bool {
	if words == "#" {
		_, isNumber := v.(float64)
		return isNumber
	}
	return words == "" || strings.Contains("|"+words+"|", fmt.Sprintf("|%v|", v))
}
