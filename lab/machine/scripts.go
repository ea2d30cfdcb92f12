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
	if !utf8.ValidString(text) || strings.Contains(text, "\r\n") { // see scriptReader
		return nil, false
	}
	file, err := syntax.NewParser(syntax.Variant(lang)).Parse(strings.NewReader(text), "")
	if err != nil {
		return nil, false
	}
	if len(text) > longestScript {
		return file.Stmts, true
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.kept == nil || k.size+len(text) > scriptsRoom {
		k.kept, k.size = map[scriptKey][]*syntax.Stmt{}, 0
	}
	k.kept[key] = file.Stmts
	k.size += len(text)
	return file.Stmts, true
}

// command is parse for one command of a stream. Those that differ only in their last word, such as a number or a name that is new
// each time, share a tree but for that word.
func (k *Scripts) command(lang syntax.LangVariant, text string) (list []*syntax.Stmt, ok bool) {
	const standIn = "x"
	front, word := cutLastWord(text)
	if word != "" {
		if list, ok = k.parse(lang, front+standIn+"\n"); ok {
			if list, ok = withLastWord(list, standIn, word); ok {
				return list, true
			}
		}
	}
	return k.parse(lang, text)
}

// cutLastWord splits a line before its last word; word is empty unless it is a plain one after a blank.
func cutLastWord(text string) (front, word string) {
	text = strings.TrimSuffix(text, "\n")
	at := strings.LastIndexByte(text, ' ') + 1
	if at == 0 {
		return text, ""
	}
	for _, c := range []byte(text[at:]) {
		if c != '-' && c != '_' && (c < '0' || c > '9') && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') {
			return text, ""
		}
	}
	return text[:at], text[at:]
}

// withLastWord copies a list as far as needed to replace its last word; ok is false unless that is the last argument of a command.
func withLastWord(list []*syntax.Stmt, old, word string) (changed []*syntax.Stmt, ok bool) {
	if len(list) == 0 {
		return nil, false
	}
	last := len(list) - 1
	st := *list[last]
	c, ok := st.Cmd.(*syntax.CallExpr)
	if !ok || len(c.Args) < 2 || len(st.Redirs) > 0 || c.Args[len(c.Args)-1].Lit() != old {
		return nil, false
	}
	lit := *c.Args[len(c.Args)-1].Parts[0].(*syntax.Lit)
	lit.Value = word
	call := *c
	call.Args = append(slices.Clone(c.Args[:len(c.Args)-1]), &syntax.Word{Parts: []syntax.WordPart{&lit}})
	st.Cmd = &call
	return append(slices.Clone(list[:last]), &st), true
}
