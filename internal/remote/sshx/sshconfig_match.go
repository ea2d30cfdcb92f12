package sshx

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// query is what follows "ssh" on a command line. user and port may be empty.
type query struct{ name, user, port string }

// settings are the directives in effect for a host.
type settings []directive

// add applies OpenSSH's precedence: the first value wins, and ProxyJump and ProxyCommand exclude each other.
func (s *settings) add(d directive) {
	proxy := func(d directive) bool { return d.keyword == "proxyjump" || d.keyword == "proxycommand" }
	if !slices.ContainsFunc(*s, func(old directive) bool {
		return old.keyword == d.keyword && (!accumulates(d.keyword) || old.args[0] == d.args[0]) || proxy(old) && proxy(d)
	}) {
		*s = append(*s, d)
	}
}

// line returns the first line of a directive, or the zero value.
func (s settings) line(keyword string) directive {
	return lists.First(s, func(d directive) bool { return d.keyword == keyword })
}

// all returns every word of a directive.
func (s settings) all(keyword string) []string {
	var words []string
	for _, d := range s {
		if d.keyword == keyword {
			words = append(words, d.args...)
		}
	}
	return words
}

// first returns the value of a directive that takes one.
func (s settings) first(keyword string) string { return cmp.Or(s.line(keyword).args...) }

func isYes(word string) bool {
	return strings.EqualFold(word, "yes") || strings.EqualFold(word, "true")
}
func isNo(word string) bool   { return strings.EqualFold(word, "no") || strings.EqualFold(word, "false") }
func isNone(word string) bool { return strings.EqualFold(word, "none") }

// tokens completes local with what the settings and the query say.
func (s settings) tokens(q query, local tokens) tokens {
	local.original, local.host = q.name, strings.ToLower(expandHostName(s.first("hostname"), q.name))
	local.port, local.user = cmp.Or(q.port, s.first("port"), "22"), cmp.Or(q.user, s.first("user"), localAccount().name)
	local.keyAlias = strings.ToLower(s.first("hostkeyalias"))
	return local
}

// verdict is whether a block applies. The lesser of two is their conjunction.
type verdict int

const (
	excluded verdict = iota // by a negated pattern
	unmatched
	undecided
	matched
)

// reading is pxrun's own evaluation of the configuration for one query.
type reading struct {
	query query
	local tokens
	exec  func(line directive, command string) (bool, error) // nil leaves Match exec undecided

	settings    settings
	candidates  []directive // every line that applies or may apply
	excluded    []int       // positions of the lines whose Host block negates the name
	conditional bool        // the result depends on more than patterns
	matchesUser bool        // a Match looks at the remote user
	unsupported []string    // notes about directives without effect
	needsSSH    []string    // notes about what only ssh can evaluate

	tag              string
	final, wantFinal bool
}

// evaluate reads the files in order, and a second time if a Match asks for the final pass.
func (r *reading) evaluate(files [][]directive) error {
	if err := r.walk(files, matched); err != nil || !r.wantFinal {
		return err
	}
	r.final = true
	return r.walk(files, matched)
}

func (r *reading) walk(files [][]directive, outer verdict) error {
	for _, file := range files {
		block := outer
		for _, d := range file {
			var err error
			switch d.keyword {
			case "host":
				name := r.query.name
				if r.final {
					name = r.tokens().host
				}
				block = min(outer, matchPatterns(d.args, name))
			case "match":
				block, err = r.match(d, outer)
			case "include":
				if block >= undecided && pathToken.MatchString(d.rest) {
					r.leaveToSSH(d, "Include with tokens")
				}
				err = r.walk(d.included, block)
			default:
				r.apply(d, block)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *reading) apply(d directive, block verdict) {
	switch {
	case block == excluded:
		r.excluded = append(r.excluded, d.position)
	case block == unmatched, r.final && d.keyword == "hostname":
	case slices.Contains(followed, d.keyword):
		r.candidates = append(r.candidates, d)
		if block == matched {
			r.settings.add(d)
		}
	case d.keyword == "tag":
		r.tag = cmp.Or(r.tag, d.args[0])
	case d.keyword == "canonicalizehostname":
		if !isNo(d.args[0]) {
			r.leaveToSSH(d, d.name)
		}
	case !slices.Contains(harmless, d.keyword):
		r.unsupported = append(r.unsupported, fmt.Sprintf("%s: %s is not supported and has no effect", d.place, d.name))
	}
}

func (r *reading) tokens() tokens { return r.settings.tokens(r.query, r.local) }

func (r *reading) leaveToSSH(d directive, what string) {
	r.conditional = true
	r.needsSSH = append(r.needsSSH, fmt.Sprintf("%s: %s needs a working ssh program and is ignored", d.place, what))
}

// match evaluates the criteria of a Match line. As in ssh, no command runs after a criterion has failed.
func (r *reading) match(d directive, result verdict) (verdict, error) {
	for words := d.args; len(words) > 0; words = words[1:] {
		name, arg, joined := strings.Cut(words[0], "=")
		name, negated := strings.CutPrefix(strings.ToLower(name), "!")
		r.wantFinal = r.wantFinal || name == "final"
		if name != "all" && name != "final" && name != "canonical" && !joined && len(words) > 1 {
			words, arg = words[1:], words[1]
		}
		if result < undecided {
			continue
		}
		holds, known, err := r.criterion(d, name, arg)
		switch {
		case err != nil:
			return unmatched, err
		case !known && r.exec == nil:
			result, r.conditional = undecided, true
		case !known || holds == negated:
			result = unmatched
		}
	}
	return result, nil
}

func (r *reading) criterion(d directive, name, arg string) (holds, known bool, err error) {
	among := func(list, value string) bool { return matchPatterns(strings.Split(list, ","), value) == matched }
	switch name {
	case "all":
		return true, true, nil
	case "final", "canonical":
		return r.final, true, nil
	case "host":
		return among(strings.ToLower(arg), r.tokens().host), true, nil
	case "originalhost":
		return among(strings.ToLower(arg), strings.ToLower(r.query.name)), true, nil
	case "user":
		r.matchesUser = true
		return among(arg, r.tokens().user), true, nil
	case "localuser":
		return among(arg, localAccount().name), true, nil
	case "tagged":
		return among(arg, r.tag), true, nil
	case "exec":
		r.matchesUser = r.matchesUser || strings.Contains(arg, "%r")
		command, err := r.tokens().command(arg)
		if err != nil {
			return false, false, fmt.Errorf("%s: %w", d.place, err)
		}
		if r.exec == nil {
			return false, false, nil
		}
		holds, err = r.exec(d, command)
		return holds, true, err
	}
	r.leaveToSSH(d, "Match "+name)
	return false, false, nil
}

func matchPatterns(patterns []string, name string) verdict {
	result := unmatched
	for _, pattern := range patterns {
		if pattern, negated := strings.CutPrefix(pattern, "!"); wildcard(pattern, name) {
			if negated {
				return excluded
			}
			result = matched
		}
	}
	return result
}
