package frame

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Without takes a read out of a command that only makes reads, and reports whether it was there. Reads of pmxcfs stay.
func Without(c transport.Command, r Read) (rest transport.Command, had bool) {
	l, _ := listingOf(c)
	i := slices.IndexFunc(l.reads, func(own Read) bool { return own.Name == r.Name && !own.Pmxcfs && own.line() == r.line() })
	if i < 0 || !l.hasOnlyReads() {
		return c, false
	}
	return withReads(c, slices.Concat(l.reads[:i], l.reads[i+1:])), true
}

// With adds answers to the output of a script, as if it had made those reads.
func With(r transport.Result, answers map[string]Answer) transport.Result {
	marker, body, err := frameStart(r.Stdout)
	if err != nil {
		return r // Split reports it
	}
	size := len(r.Stdout)
	for name, a := range answers {
		size += 2*len(marker) + len(name) + len(a.Text) + len("\n\nrc 255\n")
	}
	out := append(make([]byte, 0, size), marker+"begin\n"...)
	for _, name := range slices.Sorted(maps.Keys(answers)) {
		a := answers[name]
		out = fmt.Appendf(out, "%s%s\n%s\n%src %d\n", marker, name, a.Text, marker, a.RC)
	}
	r.Stdout = append(out, body...)
	return r
}

// Batch is conn.Batch for commands that only read. Each of the shared reads is made by the first script that has it,
// and the later ones get that answer. If the first has none, they have none either.
func Batch(ctx context.Context, conn transport.Conn, cs []transport.Command, shared []Read) ([]transport.Result, error) {
	cs = slices.Clone(cs)
	first, borrowed := map[string]int{}, make([][]string, len(cs))
	for i := range cs {
		for _, r := range shared {
			rest, had := Without(cs[i], r)
			if _, made := first[r.Name]; had && made {
				cs[i], borrowed[i] = rest, append(borrowed[i], r.Name)
			} else if had {
				first[r.Name] = i
			}
		}
	}
	results, err := conn.Batch(ctx, cs)
	own := make([]Answers, len(results))
	for i, r := range results {
		own[i], _ = Split(r) // whoever asked for it gets the error
		answers := map[string]Answer{}
		for _, name := range borrowed[i] {
			if from := own[first[name]]; from.Has(name) {
				answers[name] = from.byName[name]
			}
		}
		if len(answers) > 0 {
			results[i] = With(r, answers)
		}
	}
	return results, err
}
