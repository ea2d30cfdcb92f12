package frame

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Packing returns a connection that runs the scripts of this package with few processes (ADR 138).
func Packing(host string, next transport.Conn) transport.Conn {
	return transport.Intercept(next, packing{next, host}.exchange)
}

type packing struct {
	transport.Conn
	host string
}

func canPack(c transport.Command) bool {
	_, hasReads := listingOf(c)
	return hasReads && !c.Mutates && c.Output == nil
}

// packWithout packs a command, and leaves out the reads that have an answer.
func packWithout(c transport.Command, known map[string]Answer) transport.Command {
	l, _ := listingOf(c)
	if len(known) == 0 {
		c.Script = packedScripts.Get(c.Script, func(string) string { return l.pack() })
	} else {
		c.Script = l.without(known).pack()
	}
	return c
}

// exchange does not pack a script before a change, because it might be completed after that change.
func (p packing) exchange(ctx context.Context, cs []transport.Command, send transport.Send) ([]transport.Result, error) {
	sent := slices.Clone(cs)
	known := map[int]map[string]Answer{}
	for i, c := range slices.Backward(cs) {
		if c.Mutates {
			break
		}
		if canPack(c) {
			known[i] = phaseOf(ctx).recall(p.host, c)
			sent[i] = packWithout(c, known[i])
		}
	}
	results, batchErr := send(ctx, sent)
	for i, r := range results {
		if answers, packed := known[i]; packed {
			var err error
			if results[i], err = p.completeResult(ctx, cs[i], r, answers); err != nil {
				return results[:i], err
			}
		}
	}
	return results, batchErr
}

// completeResult adds the known answers, and makes the reads that a worker or a bundle has left, within the command's time.
func (p packing) completeResult(ctx context.Context, c transport.Command, r transport.Result, known map[string]Answer) (transport.Result, error) {
	for {
		r = With(r, known)
		var state progress
		r, state = unpack(r)
		if state == allAnswered {
			break
		}
		answers, _ := parse(r.Stdout) // a read without a complete answer is made again
		l, _ := listingOf(c)
		l.giveUpPmxcfs(answers)
		l.unbundled = state == filesLeft
		var err error
		if len(answers) == len(known) { // workers achieve nothing on this host, so the script runs as it is
			r, err = p.runInRemainingTime(ctx, c, r)
			return With(r, answers), err
		}
		rest := c
		rest.Script = l.without(answers).pack()
		if r, err = p.runInRemainingTime(ctx, rest, r); err != nil {
			return r, err
		}
		known = answers
	}
	phaseOf(ctx).keepAnswers(p.host, c, r)
	return r, nil
}

// runInRemainingTime continues a command in the time that its earlier part has left. It keeps that part's standard error.
func (p packing) runInRemainingTime(ctx context.Context, c transport.Command, earlier transport.Result) (transport.Result, error) {
	limit := cmp.Or(c.Timeout, transport.DefaultTimeout)
	if earlier.Duration >= limit {
		return transport.Result{}, &transport.TimeoutError{Host: p.host, Command: c.String(), After: limit}
	}
	c.Timeout = limit - earlier.Duration
	next, err := p.Conn.Run(ctx, c)
	if late, ok := errors.AsType[*transport.TimeoutError](err); ok {
		late.After = limit
	}
	next.Stderr = earlier.Stderr
	next.Duration += earlier.Duration
	return next, err
}

// progress is how far a packed script has got.
type progress int

const (
	allAnswered progress = iota
	// readsLeft means that a worker was killed or has stopped early.
	readsLeft
	// filesLeft means that files of a bundle must be read one by one. Other reads may be left too.
	filesLeft
)

// unpack turns the output of a packed script into that of the original.
func unpack(r transport.Result) (transport.Result, progress) {
	marker, _, err := frameStart(r.Stdout)
	if err != nil || r.Dropped > 0 {
		return r, allAnswered // Split reports the error
	}
	answers, err := parse(append(r.Stdout, missingEnd(marker, r.Exit)...))
	state := allAnswered
	if err != nil {
		if r.Exit == 0 || r.Exit == finishedStatus {
			return r, allAnswered // Split reports the error
		}
		state = readsLeft
	}
	if !unbundle(answers, strings.Trim(marker, "@ ")) {
		state = filesLeft
	}
	r.Stdout = []byte(marker + "begin\n" + marker + "end\n")
	r.Exit = 0
	return With(r, answers), state
}

// missingEnd returns the marker line that a packed script leaves to its exit status: the end of the script, or the end
// of the read during which its worker died.
func missingEnd(marker string, exit int) []byte {
	switch exit {
	case 0:
		return nil
	case finishedStatus:
		return []byte(marker + "end\n")
	case transport.ExitKilled:
		exit = 124 // the usual status of a time limit
	}
	return fmt.Appendf(nil, "\n%src %d\n", marker, exit)
}

// giveUpPmxcfs marks the remaining reads of pmxcfs as hung if one of them has hung: each would wait for its whole limit.
func (l listing) giveUpPmxcfs(answers map[string]Answer) {
	if !slices.ContainsFunc(l.reads, func(r Read) bool { return r.Pmxcfs && answers[r.Name].Hung() }) {
		return
	}
	for _, r := range l.without(answers).reads {
		if r.Pmxcfs {
			answers[r.Name] = Answer{RC: 124}
		}
	}
}
