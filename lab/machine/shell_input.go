package machine

import (
	"bytes"

	"mvdan.cc/sh/v3/syntax"
)

// input runs the commands that come on standard input. Shells that are kept open get the same few again and again, whose trees
// are kept too; from the first command whose end is in doubt, the parser reads the input itself.
func (s *shell) input() {
	in := &scriptReader{shell: s}
	var room []byte
	for !s.interact {
		text, ok := in.command(room)
		room = text
		var list []*syntax.Stmt
		if ok || mayBeWhole(text) {
			list, ok = s.m.scripts.command(s.lang, string(text))
		}
		if !ok {
			in.front = text
			break
		}
		s.runList(list)
		if s.unwinding() {
			return
		}
		s.above += uint(bytes.Count(text, []byte("\n")))
	}
	s.source(in)
}

// mayBeWhole reports whether a text is a whole command if it parses: no further line can belong to it.
func mayBeWhole(text []byte) bool {
	endsLine := bytes.HasSuffix(text, []byte("\n"))
	continued := bytes.HasSuffix(text, []byte("\\\n"))
	hasDocument := bytes.Contains(text, []byte("<<"))
	return endsLine && !continued && !hasDocument
}

// command reads lines up to the first that ends outside of quotes. ok is false as soon as it takes a parser to tell that, and at
// the end of the input. It overwrites room.
func (r *scriptReader) command(room []byte) (text []byte, ok bool) {
	text = room[:0]
	quote, at := byte(0), 0
	for {
		n, _ := readLine(r.shell.ctx, r.shell.reader(0), r.line[:])
		if n == 0 {
			return text, false
		}
		text = append(text, r.line[:n]...)
		if quote, ok = quoteAfter(text, at, quote); !ok {
			return text, false
		}
		if at = len(text); quote == 0 && text[at-1] == '\n' {
			return text, true
		}
	}
}

// quoteAfter tells in which quotes, if any, a text ends that is in the given ones at a place. ok is false where backslashes,
// comments, here-documents or expansions with a grammar of their own come in.
func quoteAfter(text []byte, at int, quote byte) (after byte, ok bool) {
	for ; at < len(text); at++ {
		if quote == '\'' {
			end := bytes.IndexByte(text[at:], '\'')
			if end < 0 {
				return quote, true
			}
			at += end
			quote = 0
			continue
		}
		var before byte
		if at > 0 {
			before = text[at-1]
		}
		switch c := text[at]; {
		case c == '\\', c == '`', before == '$' && (c == '{' || c == '('):
			return 0, false
		case quote == '"':
			if c == '"' {
				quote = 0
			}
		case c == '#', c == '<' && before == '<', before == '$' && (c == '\'' || c == '"'):
			return 0, false
		case c == '\'', c == '"':
			quote = c
		}
	}
	return quote, true
}
