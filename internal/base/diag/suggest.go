package diag

import (
	"slices"
	"strings"

	"github.com/agext/levenshtein"
)

// Suggest returns the name that given was most likely meant to be, or "" when none is close.
func Suggest(given string, among []string) string { return closest(given, among, "") }

// closest is Suggest without the name except. Of equally close names, it returns the first in alphabetical order.
func closest(given string, among []string, except string) string {
	// A third of the letters may differ, but one always may: "ue" for "run" is no typing mistake, "hsot" for "host" is.
	limit := min(3, max(1, (len(given)+1)/3))
	if len(given) == 4 {
		limit = 2
	}
	best, distance, letters := "", limit+1, countLetters(given)
	for _, name := range among {
		if name == except {
			continue
		}
		if strings.EqualFold(name, given) && name != given {
			if distance >= 0 || name < best {
				best, distance = name, -1
			}
			continue
		}
		isBetter := func(d int) bool { return d < distance || (d == distance && name < best) }
		if !isBetter(letters.leastDistance(name)) {
			continue
		}
		d := levenshtein.Distance(given, name, nil)
		if d == 2 && len(given) == len(name) && sameLetters(given, name) {
			d = 1 // two letters in the wrong order are one mistake
		}
		if isBetter(d) && d < len(name) {
			best, distance = name, d
		}
	}
	return best
}

// letterCounts says how often each letter occurs in a name. Letters that share a counter are taken as equal.
type letterCounts struct {
	counts [64]int32
	length int
}

func countLetters(name string) (c letterCounts) {
	for _, r := range name {
		c.counts[r%64]++
		c.length++
	}
	return c
}

// leastDistance is a lower bound of the edit distance to another name. It is much faster than the distance itself.
func (c letterCounts) leastDistance(other string) int {
	length, common := 0, 0
	for _, r := range other {
		length++
		if c.counts[r%64] > 0 {
			c.counts[r%64]--
			common++
		}
	}
	return max(length, c.length) - common
}

// Slip is the name from which given differs by one slip of the finger, or "". Suggest also takes wider guesses.
func Slip(given string, among []string) string {
	for _, name := range slices.Sorted(slices.Values(among)) {
		if name != given && len(name) > 1 && (levenshtein.Distance(strings.ToLower(given), name, nil) <= 1 || swapped(given, name)) {
			return name
		}
	}
	return ""
}

// swapped reports whether two texts differ in the order of two neighbouring letters.
func swapped(a, b string) bool {
	for i := 1; i < len(a); i++ {
		if a[:i-1]+a[i:i+1]+a[i-1:i]+a[i+1:] == b {
			return true
		}
	}
	return false
}

// DidYouMean is Suggest as a sentence that starts with a space, or "". It never suggests the given name itself.
func DidYouMean(given string, among []string) string {
	if name := closest(given, among, given); name != "" {
		return ` Did you mean "` + name + `"?`
	}
	return ""
}

func sameLetters(a, b string) bool {
	x, y := []byte(a), []byte(b)
	slices.Sort(x)
	slices.Sort(y)
	return slices.Equal(x, y)
}
