package notification

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/pvetool"
)

// expression is a tree of rules. One of its fields is set.
type expression struct {
	AllOf    []expression `json:"all-of"`
	AnyOf    []expression `json:"any-of"`
	OneOf    []expression `json:"one-of"`
	Not      *expression  `json:"not"`
	Constant bool         `json:"constant"`
	Match    *rule        `json:"match"`
}

type rule struct {
	Type       string   `json:"type"`
	Severities []string `json:"severities"`
	Field      string   `json:"field"`
	Values     []string `json:"values"`
	Regex      string   `json:"regex"`
}

func matches(matcher pvetool.Section, m Message) bool {
	text := matcher.Values["expression"]
	if text == "" {
		return fromOptions(matcher).holds(m)
	}
	var e expression
	return json.Unmarshal([]byte(text), &e) == nil && e.holds(m)
}

// fromOptions converts the options that are older than expressions. A matcher without rules matches, even if it is inverted.
func fromOptions(matcher pvetool.Section) expression {
	var rules []expression
	for _, list := range matcher.List("match-severity") {
		rules = append(rules, expression{Match: &rule{Type: "severity", Severities: strings.Split(strings.ReplaceAll(list, " ", ""), ",")}})
	}
	for _, text := range matcher.List("match-field") {
		kind, text, _ := strings.Cut(text, ":")
		field, value, _ := strings.Cut(text, "=")
		r := rule{Type: "field", Field: field, Values: strings.Split(value, ",")}
		if kind == "regex" {
			r.Values, r.Regex = nil, value
		}
		rules = append(rules, expression{Match: &r})
	}
	for range matcher.List("match-calendar") {
		rules = append(rules, expression{Match: &rule{Type: "calendar"}})
	}
	if len(rules) == 0 {
		return expression{Constant: true}
	}
	root := expression{AllOf: rules}
	if matcher.Values["mode"] == "any" {
		root = expression{AnyOf: rules}
	}
	if isSet(matcher, "invert-match") {
		return expression{Not: &root}
	}
	return root
}

func (e expression) holds(m Message) bool {
	count := func(all []expression) (n int) {
		for _, one := range all {
			if one.holds(m) {
				n++
			}
		}
		return n
	}
	switch {
	case e.AllOf != nil:
		return count(e.AllOf) == len(e.AllOf)
	case e.AnyOf != nil:
		return count(e.AnyOf) > 0
	case e.OneOf != nil:
		return count(e.OneOf) == 1
	case e.Not != nil:
		return !e.Not.holds(m)
	case e.Match != nil:
		return e.Match.holds(m)
	}
	return e.Constant
}

func (r rule) holds(m Message) bool {
	value, exists := m.Fields[r.Field]
	switch {
	case r.Type == "calendar": // not simulated
		return true
	case r.Type == "severity":
		return slices.Contains(r.Severities, m.Severity)
	case r.Values != nil:
		return exists && slices.Contains(r.Values, value)
	}
	matched, _ := regexp.MatchString(r.Regex, value) // An invalid pattern matches nothing.
	return exists && matched
}
