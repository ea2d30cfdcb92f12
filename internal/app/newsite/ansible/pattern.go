package ansible

import (
	"cmp"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// maxHosts stops a mistyped range from filling the memory.
const maxHosts = 100_000

var (
	withPort  = lazy.Compile(`^((?:[^:\[]|\[[^\]]*\])+):(\d+)$`)
	hostRange = lazy.Compile(`^([^\[]*)\[(\w*):(\w+)(?::(\d+))?\](.*)$`)
)

// expand splits off a port and expands ranges, to at most limit names.
func expand(pattern string, limit int) (names []string, port string, err error) {
	if m := withPort.FindStringSubmatch(pattern); m != nil {
		pattern, port = m[1], m[2]
	}
	if address, err := netip.ParseAddr(strings.Trim(pattern, "[]")); err == nil {
		return []string{address.String()}, port, nil
	}
	names, rest := []string{""}, pattern
	for m := hostRange.FindStringSubmatch(rest); m != nil; m = hostRange.FindStringSubmatch(rest) {
		parts := rangeOf(cmp.Or(m[2], "0"), m[3], cmp.Or(m[4], "1"), limit/len(names))
		if len(parts) == 0 {
			return nil, "", fmt.Errorf("invalid range in %q: write [01:20] or [a:f], for at most %d hosts", pattern, maxHosts)
		}
		var longer []string
		for _, name := range names {
			for _, part := range parts {
				longer = append(longer, name+m[1]+part)
			}
		}
		names, rest = longer, m[5]
	}
	for i := range names {
		names[i] += rest
	}
	if names[0] == "" || strings.ContainsAny(names[0], "[]:= \t") {
		before, _, _ := strings.Cut(pattern, "=") // a misplaced variable may be a password
		return nil, "", fmt.Errorf("expected the name of a host at %q", before)
	}
	return names, port, nil
}

// rangeOf lists numbers or letters. It returns nil for a range that is invalid or longer than limit.
func rangeOf(from, to, by string, limit int) (parts []string) {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	number := func(text string) int {
		if n, err := strconv.ParseInt(text, 10, 30); err == nil {
			return int(n)
		}
		return -1
	}
	first, last, step := number(from), number(to), number(by)
	format := func(n int) string { return fmt.Sprintf("%0*d", len(from), n) }
	if first < 0 && len(from) == 1 && len(to) == 1 {
		first, last = strings.Index(letters, from), strings.Index(letters, to)
		format = func(n int) string { return letters[n : n+1] }
	}
	if first < 0 || step < 1 || (last-first)/step >= limit {
		return nil
	}
	for n := first; n <= last; n += step {
		parts = append(parts, format(n))
	}
	return parts
}
