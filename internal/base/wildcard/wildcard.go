// Package wildcard matches the names of hosts, clusters and guests against the patterns that users type.
package wildcard

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

var (
	brackets = lazy.Compile(`\[\^?([^\]]*)\]`)
	// members finds the ranges and single characters between brackets. A bar only separates them.
	members = lazy.Compile(`.-.|[^|]`)
	// toNumber finds a range that ends in several digits, such as 1-24. In 1-28-9, a second range follows.
	toNumber = lazy.Compile(`\d-\d\d([^-]|$)`)
	numbers  = lazy.Compile(`\d\d+`)
)

// Match is path.Match, but also negates with [!...], as shells do. Brackets stand for one character, so Match refuses those that
// look like longer numbers. "pve[8-12]" would otherwise match only pve2, and "pve[10]" would match pve1 instead of pve10.
func Match(pattern, name string) (bool, error) {
	glob := strings.ReplaceAll(pattern, "[!", "[^")
	for _, found := range brackets.FindAllStringSubmatch(glob, -1) {
		whole, set := found[0], found[1]
		isMeant := func(number string) bool {
			matches, _ := path.Match(strings.Replace(glob, whole, number, 1), name) // the last match reports an error
			return matches
		}
		if toNumber.MatchString(set) || !isPlainSet(set) || slices.ContainsFunc(numbers.FindAllString(set, -1), isMeant) {
			return false, fmt.Errorf("invalid pattern %q: brackets stand for one character. "+
				"Write 1 to 3 as [1-3], and 8 to 12 as two patterns with [89] and 1[0-2], or list the names", pattern)
		}
	}
	matches, err := path.Match(glob, name)
	if err != nil {
		return false, fmt.Errorf("invalid pattern %q: missing ] after [", pattern)
	}
	return matches, nil
}

// isPlainSet reports whether the text between brackets has only ascending ranges and characters of names, each character once.
func isPlainSet(set string) bool {
	seen := map[rune]bool{}
	for _, member := range members.FindAllString(set, -1) {
		chars := []rune(member)
		first, last := chars[0], chars[len(chars)-1]
		isFalseRange := len(chars) > 1 && first >= last
		if isFalseRange || last > 'z' || first == ':' {
			return false
		}
		for c := first; c <= last; c++ {
			if seen[c] {
				return false
			}
			seen[c] = true
		}
	}
	return true
}
