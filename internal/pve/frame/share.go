package frame

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// answerStore lets a script use the answers of earlier scripts. Once, Poll and Batch each decide what they keep in one,
// and under which key. It is safe for concurrent use.
type answerStore struct{ answers sync.Map }

type question struct{ host, key string }

func byName(r Read) string    { return r.Name }
func byCommand(r Read) string { return r.Command }

func (s *answerStore) keep(host, key string, a Answer) { s.answers.Store(question{host, key}, a) }

// recall returns the stored answers to some reads, by name.
func (s *answerStore) recall(host string, reads []Read, keyOf func(Read) string) map[string]Answer {
	known := map[string]Answer{}
	for _, r := range reads {
		stored, _ := s.answers.Load(question{host, keyOf(r)})
		if a, ok := stored.(Answer); ok {
			known[r.Name] = a
		}
	}
	return known
}

// Without takes reads out of a command that only makes reads, and returns those that it had. Reads of pmxcfs stay.
func Without(c transport.Command, reads []Read) (rest transport.Command, removed []Read) {
	isListed := func(own Read) bool {
		return !own.Pmxcfs && slices.ContainsFunc(reads, func(r Read) bool { return own.Name == r.Name && own.line() == r.line() })
	}
	l, _ := listingOf(c)
	removed = lists.Filter(l.reads, isListed)
	if len(removed) == 0 || !l.hasOnlyReads() {
		return c, nil
	}
	return withReads(c, slices.DeleteFunc(slices.Clone(l.reads), isListed)), removed
}

// With adds answers to the output of a script, as if it had made those reads.
func With(r transport.Result, answers map[string]Answer) transport.Result {
	marker, body, err := frameStart(r.Stdout)
	if err != nil || len(answers) == 0 {
		return r // Split reports the error
	}
	size := len(r.Stdout)
	for name, a := range answers {
		size += 2*len(marker) + len(name) + len(a.Text) + len("\n\nrc 255\n")
	}
	out := append(make([]byte, 0, size), marker+"begin\n"...)
	for _, name := range slices.Sorted(maps.Keys(answers)) {
		a := answers[name]
		out = append(fmt.Appendf(out, "%s%s\n", marker, name), a.Text...) // fmt would copy a long text twice
		out = fmt.Appendf(out, "\n%src %d\n", marker, a.RC)
	}
	r.Stdout = append(out, body...)
	return r
}

// Batch is conn.Batch for commands that only read. Each of the shared reads is made by the first script that has it,
// and the later ones get that answer. If the first has none, they have none either.
func Batch(ctx context.Context, conn transport.Conn, cs []transport.Command, shared []Read) ([]transport.Result, error) {
	cs = slices.Clone(cs)
	borrowed := make([][]Read, len(cs))
	lent := make([][]Read, len(cs))
	for i, c := range cs {
		cs[i], borrowed[i] = Without(c, slices.Concat(lent...))
		_, lent[i] = Without(cs[i], shared)
	}
	results, err := conn.Batch(ctx, cs)
	var store answerStore
	for i, result := range results {
		own, _ := Split(result, cs[i]) // whoever asked for it gets the error
		for _, r := range lent[i] {
			if a, answered := own.byName[r.Name]; answered {
				store.keep("", r.Name, a)
			}
		}
		results[i] = With(result, store.recall("", borrowed[i], byName))
	}
	return results, err
}
