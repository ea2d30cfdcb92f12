package machine

import (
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
