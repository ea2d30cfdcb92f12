package machine

import (
	"strings"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"
)

// Most words of a script hold nothing but text and the values of variables. What follows expands those without the
// expander, which costs several times as much as the rest of a short command.

// plainFields expands words; ok is false if one of them needs the expander.
func (s *shell) plainFields(words []*syntax.Word) (fields []string, ok bool) {
	fields = make([]string, 0, len(words)+2)
	for _, w := range words {
		if allParams(w) {
			fields = append(fields, s.params...)
			continue
		}
		if text, ok := s.plainWord(w, true); ok {
			fields = append(fields, text)
			continue
		}
		pat, ok := s.plainPattern(w)
		if !ok {
			return nil, false
		}
		fields = append(fields, s.paths(pat)...)
	}
	return fields, true
}

// allParams reports whether a word is "$@".
func allParams(w *syntax.Word) bool {
	if len(w.Parts) != 1 {
		return false
	}
	q, ok := w.Parts[0].(*syntax.DblQuoted)
	if !ok || q.Dollar || len(q.Parts) != 1 {
		return false
	}
	p, ok := q.Parts[0].(*syntax.ParamExp)
	return ok && isValue(p) && p.Param.Value == "@"
}

// isValue reports whether an expansion is $name or ${name}.
func isValue(p *syntax.ParamExp) bool {
	return p.Param != nil && p.Exp == nil && p.Repl == nil && p.Slice == nil && p.Index == nil && p.Flags == nil && p.Names == 0 && !p.Excl && !p.Length && !p.Width && !p.IsSet
}

// plainWord expands a word to one text. In a word that is split a value outside of quotes must be one field as it is.
func (s *shell) plainWord(w *syntax.Word, split bool) (string, bool) {
	return s.plainParts(w.Parts, split, false)
}

func (s *shell) plainParts(parts []syntax.WordPart, split, quoted bool) (string, bool) {
	if len(parts) == 1 {
		if lit, ok := parts[0].(*syntax.Lit); ok && lit.Value == "[" { // the command, which is no pattern
			return lit.Value, true
		}
		return s.plainPart(parts[0], split, quoted)
	}
	texts := make([]string, 0, 16)
	for _, part := range parts {
		text, ok := s.plainPart(part, split, quoted)
		if !ok {
			return "", false
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, ""), true
}

func (s *shell) plainPart(part syntax.WordPart, split, quoted bool) (string, bool) {
	switch part := part.(type) {
	case *syntax.Lit:
		if quoted {
			return part.Value, !strings.Contains(part.Value, `\`)
		}
		return part.Value, !expands(part.Value)
	case *syntax.SglQuoted:
		return part.Value, !part.Dollar
	case *syntax.DblQuoted:
		if part.Dollar {
			return "", false
		}
		return s.plainParts(part.Parts, split, true)
	case *syntax.ParamExp:
		value, ok := s.plainValue(part)
		if !ok {
			return "", false
		}
		return value, quoted || !split || s.isOneField(value)
	}
	return "", false
}

// plainValue expands a variable that is set, and trims it if the expansion says so.
func (s *shell) plainValue(p *syntax.ParamExp) (string, bool) {
	bare := *p
	bare.Exp = nil
	if !isValue(&bare) {
		return "", false
	}
	v := shellEnv{s}.Get(p.Param.Value)
	if !v.Set || v.Kind != expand.String {
		return "", false
	}
	if p.Exp != nil {
		return s.trimPlainly(v.Str, p.Exp)
	}
	return v.Str, true
}

// isOneField reports whether splitting and pathname expansion leave a value as it is.
func (s *shell) isOneField(value string) bool {
	return value != "" && !strings.ContainsAny(value, " \t\n\\*?[") && s.vars["IFS"].value == " \t\n"
}

// expands reports whether text outside of quotes means more than itself.
func expands(text string) bool {
	for _, c := range []byte(text) {
		switch c {
		case '\\', '*', '?', '[', '~', '{':
			return true
		}
	}
	return false
}
