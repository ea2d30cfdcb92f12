package machine

import (
	"hash/maphash"
	"regexp"
	"sync"
)

// Bounds of a memo: the number of its texts, and the length of each.
const (
	memoEntries  = 4096
	memoTextSize = 8 << 10
)

// memoized keeps the results of a pure function for all machines of the process. Nobody may change a result.
func memoized[V any](compute func(string) (V, error)) func(string) (V, error) {
	var mu sync.Mutex
	kept := map[string]V{}
	return func(text string) (V, error) {
		mu.Lock()
		value, found := kept[text]
		mu.Unlock()
		if found {
			return value, nil
		}
		value, err := compute(text)
		if err != nil || len(text) > memoTextSize {
			return value, err
		}
		mu.Lock()
		defer mu.Unlock()
		if len(kept) >= memoEntries {
			clear(kept)
		}
		kept[text] = value
		return value, nil
	}
}

// compileLongest compiles an expression that prefers the longest match, as POSIX does.
var compileLongest = memoized(func(expr string) (*regexp.Regexp, error) {
	re, err := regexp.Compile(expr)
	if err == nil {
		re.Longest()
	}
	return re, err
})

// lineKey identifies a match of an expression against a line. With a hash, the key keeps no file's content alive.
type lineKey struct {
	re   *regexp.Regexp
	hash uint64
}

// lineMatches holds the results of matchesLine for all machines of the process.
var lineMatches = struct {
	sync.Mutex
	seed maphash.Seed
	kept map[lineKey]bool
}{seed: maphash.MakeSeed(), kept: map[lineKey]bool{}}

// matchesLine is re.MatchString with a memo. A cluster that is polled has grep and sed search the same lines thousands of times.
func matchesLine(re *regexp.Regexp, line string) bool {
	key := lineKey{re, maphash.String(lineMatches.seed, line)}
	lineMatches.Lock()
	matched, found := lineMatches.kept[key]
	lineMatches.Unlock()
	if found {
		return matched
	}
	matched = re.MatchString(line)
	lineMatches.Lock()
	defer lineMatches.Unlock()
	if len(lineMatches.kept) >= memoEntries {
		clear(lineMatches.kept)
	}
	lineMatches.kept[key] = matched
	return matched
}
