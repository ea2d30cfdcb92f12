package machine

import (
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"mvdan.cc/sh/v3/pattern"
	"mvdan.cc/sh/v3/syntax"
)

// scriptsRoom bounds the text of the scripts that are kept, in bytes; longer ones than the second are not.
const (
	scriptsRoom   = 4 << 20
	longestScript = 64 << 10
)

// Scripts keeps the syntax trees of scripts, which nothing changes: clusters run the same few scripts thousands of times. Machines
// may share one. The zero value is ready, and safe for concurrent use.
type Scripts struct {
	mu   sync.Mutex
	kept map[scriptKey][]*syntax.Stmt
	size int
}

// matches tells whether a shell pattern matches all of a text.
func matches(pat, text string) bool {
	if pat == "*" {
		return true
	}
	if isPattern(pat) {
		if re, err := compilePattern(pat); err == nil {
			return re.MatchString(text)
		}
	}
	return text == pat
}

// matcher is matches for one pattern.
func matcher(pat string) func(text string) bool {
	return func(text string) bool { return matches(pat, text) }
}

func isPattern(text string) bool { return strings.ContainsAny(text, `*?[\`) }

var compilePattern = memoized(func(pat string) (*regexp.Regexp, error) {
	expr, err := pattern.Regexp(pat, pattern.EntireString)
	if err != nil {
		return nil, err
	}
	return regexp.Compile(expr)
})

type scriptKey struct {
	lang syntax.LangVariant
	text string
}

// parse gives the statements of a script; ok is false for one that has errors, which must be run up to the first of them.
func (k *Scripts) parse(lang syntax.LangVariant, text string) (list []*syntax.Stmt, ok bool) {
	key := scriptKey{lang, text}
	k.mu.Lock()
	list, ok = k.kept[key]
	k.mu.Unlock()
	if ok {
		return list, true
	}
	list, ok = parseStatements(lang, text)
	if !ok || len(text) > longestScript {
		return list, ok
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.kept == nil || k.size+len(text) > scriptsRoom {
		k.kept, k.size = map[scriptKey][]*syntax.Stmt{}, 0
	}
	k.kept[key] = list
	k.size += len(text)
	return list, true
}

func parseStatements(lang syntax.LangVariant, text string) (list []*syntax.Stmt, ok bool) {
	if !utf8.ValidString(text) || strings.Contains(text, "\r\n") { // see scriptReader
		return nil, false
	}
	file, err := syntax.NewParser(syntax.Variant(lang)).Parse(strings.NewReader(text), "")
	if err != nil {
		return nil, false
	}
	return file.Stmts, true
}

// command is parse for one command line of a stream. Such a line often has a long statement that recurs, and then short ones
// with a word that is new each time. Only the recurring part is kept.
func (k *Scripts) command(lang syntax.LangVariant, text string) (list []*syntax.Stmt, ok bool) {
	lastClosing := strings.LastIndexAny(text, `'")}`)
	_, tail, found := strings.Cut(text[lastClosing+1:], ";")
	if !found || strings.HasPrefix(tail, "&") { // ";&" is one token
		return k.parse(lang, text)
	}
	front := strings.TrimSuffix(text, tail)
	first, ok := k.parse(lang, front)
	endsStatement := ok && len(first) > 0 && first[len(first)-1].End().Offset() == uint(len(front))
	if !endsStatement || !first[len(first)-1].Semicolon.IsValid() {
		return k.parse(lang, text)
	}
	linesAbove := strings.Repeat("\n", strings.Count(front, "\n")) // for the line numbers in messages
	rest, ok := parseStatements(lang, linesAbove+tail)
	return slices.Concat(first, rest), ok
}
