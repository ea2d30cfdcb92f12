package secret

import (
	"slices"
	"strings"
	"unicode"

	"github.com/zclconf/go-cty/cty"
)

const (
	// minDistinctive is the length from which a derived value is masked: "true", "22" and "root" occur in any output.
	minDistinctive = 6
	// minEmbedded is the length from which it is also masked inside of a longer word.
	minEmbedded = 10
)

// commonWords are settings and states. They are stored beside passwords, and are none.
var commonWords = []string{
	"absent", "active", "changed", "create", "default", "delete", "directory", "disabled", "enabled", "failed", "inactive",
	"localhost", "offline", "online", "present", "running", "skipped", "started", "stopped", "update", "127.0.0.1", "0.0.0.0", "root@pam",
}

// distinctive reports whether finding a text in some output is more than chance.
func distinctive(text string) bool {
	return len(text) >= minDistinctive && !slices.Contains(commonWords, text) && !strings.HasPrefix(text, "-----") &&
		strings.ContainsFunc(text, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) })
}

func (r *Redactor) addDerived(line string) {
	if distinctive(line) {
		r.add(needle{text: line, word: len(line) < minEmbedded, derived: true})
	}
}

// AddFound learns secrets that nobody has declared. They are masked as derived values are.
func (r *Redactor) AddFound(texts ...string) {
	if r != nil {
		for _, text := range texts {
			r.addDerived(strings.TrimSpace(text))
		}
	}
}

// AddMarked learns every line of the marked texts and numbers in a value. Like the other methods for derived values, it does
// nothing on a nil Redactor.
func (r *Redactor) AddMarked(v cty.Value) {
	if r != nil {
		eachText(v, false, func(text string) {
			eachLine(text, r.addDerived)
			r.addJSONFields(text)
		})
	}
}

// AddComposed learns what operators and string templates made of secrets. A text around a known secret is not learned: the
// other lines of a configuration file are ordinary.
func (r *Redactor) AddComposed(v cty.Value) {
	if r == nil {
		return
	}
	eachText(v, false, func(text string) {
		if text = strings.TrimSpace(text); !strings.Contains(text, "\n") && r.longestIn(text) < minDistinctive {
			r.addDerived(text)
		}
	})
}

// addResult learns what a function made of secrets. Lines that it only passed through are known already, or public.
func (r *Redactor) addResult(args []cty.Value, result cty.Value) {
	if !result.IsMarked() && !slices.ContainsFunc(args, r.secretArgument) {
		return
	}
	given := map[string]bool{}
	for _, arg := range args {
		eachText(arg, true, func(text string) { eachLine(text, func(line string) { given[line] = true }) })
		if plain, _ := arg.Unmark(); plain.Type().IsObjectType() {
			for name := range plain.Type().AttributeTypes() {
				given[name] = true
			}
		}
	}
	eachText(result, true, func(text string) {
		eachLine(text, func(line string) {
			if !given[line] {
				r.addDerived(line)
			}
		})
	})
}

// secretArgument also recognizes a secret by its text, since HCL removes the mark from the items in the body of a for expression.
// A document that merely has a secret word in it is none.
func (r *Redactor) secretArgument(arg cty.Value) bool {
	return arg.IsMarked() || arg.Type() == cty.String && arg.IsKnown() && !arg.IsNull() &&
		r.longestIn(arg.AsString()) >= max(minDistinctive, len(arg.AsString())/2)
}

// longestIn is the length of the longest secret in a text.
func (r *Redactor) longestIn(text string) (longest int) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for i := 0; r.all != nil && i+longest < len(text); i++ {
		longest = max(longest, r.all.match(text, i, r.public))
	}
	return longest
}

// eachText visits the marked texts and integers in a value, or all of them.
func eachText(v cty.Value, all bool, visit func(string)) {
	if v == cty.NilVal {
		return
	}
	all = all || v.HasMark(Mark)
	v, _ = v.Unmark()
	switch {
	case !v.IsKnown() || v.IsNull():
	case v.CanIterateElements():
		for it := v.ElementIterator(); it.Next(); {
			_, item := it.Element()
			eachText(item, all, visit)
		}
	case all && v.Type() == cty.String:
		visit(v.AsString())
	case all && v.Type() == cty.Number:
		if n := v.AsBigFloat(); n.IsInt() && n.MantExp(nil) <= 512 { // 1e999999 takes minutes to print
			visit(n.Text('f', 0))
		}
	}
}

func eachLine(text string, visit func(string)) {
	for line := range strings.Lines(text) {
		visit(strings.TrimSpace(line))
	}
}
