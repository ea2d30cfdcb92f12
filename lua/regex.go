package lua

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"regexp/syntax"
	"unicode/utf8"
)

const (
	maxExpression = 1000    // characters of an expression
	maxWeight     = 10_000  // what an expression stands for, once its repetitions are written out
	maxCaptures   = 100     // groups of an expression
	maxFound      = 1 << 18 // texts that one call returns
)

// regexes are the functions of regular expressions.
func regexes() []Func {
	text := Param{Name: "text", Type: typeText, Doc: "up to 1 MiB"}
	pattern := Param{Name: "pattern", Type: typeText, Doc: "the expression, in the syntax of Go and RE2: https://github.com/google/re2/wiki/Syntax"}
	return []Func{
		{
			Name: "regex.match", Doc: "Finds the first match of a regular expression. Returns the capture groups, or the whole match if the expression has no groups.",
			Params:  []Param{text, pattern},
			Returns: []Param{{Name: "groups", Type: typeTexts, Optional: true, Doc: "the groups, with \"\" for an empty group; nil if nothing matches"}},
			Errors:  "the expression is invalid",
			Example: `local major = regex.match("pve-manager/9.1.4", [[/(\d+)\.(\d+)]])[1]`,
			Call: onExpression(func(ctx context.Context, e *expression, args []Value) (Value, error) {
				m, err := e.find(ctx, args[0].(string), 0)
				if err != nil || m == nil {
					return nil, err
				}
				return groups(args[0].(string), m), nil
			}),
		},
		{
			Name: "regex.all", Doc: "Finds all matches. Each match has the same format as in regex.match.", Params: []Param{text, pattern},
			Returns: []Param{{Name: "matches", Type: typeList, Doc: "for each match, a list of its capture groups"}},
			Errors:  "the expression is invalid; there are too many matches",
			Example: `for _, m in ipairs(regex.all("a=1 b=2", [[(\w)=(\d)]])) do print(m[1], m[2]) end`,
			Call: onExpression(func(ctx context.Context, e *expression, args []Value) (Value, error) {
				all, found := []Value{}, 0
				return all, e.each(ctx, args[0].(string), func(m []int) error {
					if found += len(m) / 2; found > maxFound {
						return fmt.Errorf("there are more than %d matches and groups", maxFound)
					}
					all = append(all, groups(args[0].(string), m))
					return nil
				})
			}),
		},
		{
			Name: "regex.replace", Doc: "Replaces every match, and returns the new text.",
			Params:  []Param{text, pattern, {Name: "with", Type: typeText, Doc: "the replacement; ${1} is the first group"}},
			Returns: []Param{{Name: "text", Type: typeText, Doc: "up to 1 MiB"}}, Errors: "the expression is invalid",
			Example: `local text = regex.replace("a=1", [[(\w)=(\d)]], "${2}=${1}")`,
			Call: onExpression(func(ctx context.Context, e *expression, args []Value) (Value, error) {
				return e.replace(ctx, args[0].(string), args[2].(string))
			}),
		},
	}
}

func onExpression(f func(ctx context.Context, e *expression, args []Value) (Value, error)) func(context.Context, []Value) ([]Value, error) {
	return func(ctx context.Context, args []Value) ([]Value, error) {
		if err := short(args[0].(string)); err != nil {
			return nil, err
		}
		e, err := newExpression(args[1].(string))
		if err != nil {
			return nil, err
		}
		v, err := f(ctx, e, args)
		return []Value{v}, err
	}
}

// expression is a regular expression whose search ends with its context. The package regexp cannot be interrupted, and
// something like a(.*b)? takes it hours where a line is long. But it can ask a reader for each character, and that stops.
type expression struct {
	parsed *syntax.Regexp
	// first searches from the beginning. next goes on behind a match: it skips the character that stands in front, which ^ and \b look
	// at, and has the match as its first group. It is made when it is needed.
	first, next *regexp.Regexp
}

func newExpression(text string) (*expression, error) {
	if len(text) > maxExpression {
		return nil, fmt.Errorf("the expression has %d characters; the limit is %d", len(text), maxExpression)
	}
	parsed, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return nil, err
	}
	if weight(parsed) > maxWeight || parsed.MaxCap() > maxCaptures {
		return nil, errors.New("the expression has too many groups or repetitions")
	}
	first, err := regexp.Compile(text)
	return &expression{parsed: parsed, first: first}, err
}

// weight is how many steps an expression has when its repetitions are written out.
func weight(e *syntax.Regexp) int {
	n := 1 + len(e.Rune)
	for _, sub := range e.Sub {
		n += weight(sub)
	}
	if e.Op == syntax.OpRepeat {
		n *= max(e.Min, e.Max, 1)
	}
	return n
}

// find returns the first match at from or behind, as regexp does; nil if there is none.
func (e *expression) find(ctx context.Context, text string, from int) ([]int, error) {
	r := &characters{ctx: ctx, text: text[from:]}
	if from == 0 {
		m := e.first.FindReaderSubmatchIndex(r)
		return m, ended(ctx)
	}
	if e.next == nil {
		var err error
		if e.next, err = regexp.Compile(`\A(?s:.)(?s:.*?)(` + e.parsed.String() + `)`); err != nil {
			return nil, err
		}
	}
	before, width := utf8.DecodeLastRuneInString(text[:from])
	r.before, r.width = before, width
	m := e.next.FindReaderSubmatchIndex(r)
	if err := ended(ctx); err != nil || m == nil {
		return nil, err
	}
	m = m[2:]
	for i := range m {
		if m[i] >= 0 {
			m[i] += from - width
		}
	}
	return m, nil
}

func ended(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return nil
}

// characters are those of a text, behind the one before it, until the context is over.
type characters struct {
	ctx    context.Context
	text   string
	read   int
	before rune
	width  int // that of before; 0 once it is read, or where there is none
}

// ReadRune is that of io.RuneReader.
func (c *characters) ReadRune() (rune, int, error) {
	if n := c.width; n > 0 {
		c.width = 0
		return c.before, n, nil
	}
	if c.read++; c.text == "" || c.read%64 == 0 && c.ctx.Err() != nil {
		return 0, 0, io.EOF
	}
	r, n := utf8.DecodeRuneInString(c.text)
	c.text = c.text[n:]
	return r, n, nil
}

// each finds all matches, as regexp does: an empty one right behind another does not count.
func (e *expression) each(ctx context.Context, text string, f func(m []int) error) error {
	behind := -1
	for at := 0; at <= len(text); {
		m, err := e.find(ctx, text, at)
		if err != nil || m == nil {
			return err
		}
		counts := m[1] > at || m[0] != behind
		if m[1] > at {
			at = m[1]
		} else {
			_, width := utf8.DecodeRuneInString(text[at:])
			at += max(width, 1)
		}
		behind = m[1]
		if counts {
			if err := f(m); err != nil {
				return err
			}
		}
	}
	return nil
}

// groups are the groups of a match, or the whole of it.
func groups(text string, m []int) []string {
	if len(m) > 2 {
		m = m[2:]
	}
	all := make([]string, len(m)/2)
	for i := range all {
		if from, to := m[2*i], m[2*i+1]; from >= 0 {
			all[i] = text[from:to]
		}
	}
	return all
}

// replace replaces every match, up to the length that a text may have.
func (e *expression) replace(ctx context.Context, text, with string) (Value, error) {
	var out []byte
	at := 0
	err := e.each(ctx, text, func(m []int) error {
		out = append(out, text[at:m[0]]...)
		out = e.first.ExpandString(out, with, text, m)
		at = m[1]
		if len(out) > maxText {
			return fmt.Errorf("the new text is larger than %s", size(maxText))
		}
		return nil
	})
	return string(append(out, text[at:]...)), err
}
