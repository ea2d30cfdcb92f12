package frame

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Packing returns a connection that runs the scripts of this package with few processes (ADR 138).
func Packing(host string, next transport.Conn) transport.Conn { return packing{next, host} }

type packing struct {
	transport.Conn
	host string
}

func canPack(c transport.Command) bool {
	return !c.Mutates && c.Output == nil && strings.Contains(c.Script, bufferedTail)
}

// packWithout packs a command, and leaves out the reads that have an answer.
func packWithout(c transport.Command, known map[string]Answer) transport.Command {
	pack := func(script string) string {
		if l, ok := parseListing(script); ok {
			return l.without(known).pack()
		}
		return script
	}
	if len(known) == 0 {
		c.Script = packedScripts.get(c.Script, pack)
	} else {
		c.Script = pack(c.Script)
	}
	return c
}

// Run implements transport.Conn.
func (p packing) Run(ctx context.Context, c transport.Command) (transport.Result, error) {
	if !canPack(c) {
		return p.Conn.Run(ctx, c)
	}
	known := phaseOf(ctx).recall(p.host, c)
	r, err := p.Conn.Run(ctx, packWithout(c, known))
	if err != nil {
		return r, err
	}
	return p.completeResult(ctx, c, r, known)
}

// Batch implements transport.Conn. A script before a change is not packed, because it might be completed after that change.
func (p packing) Batch(ctx context.Context, cs []transport.Command) ([]transport.Result, error) {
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
	results, batchErr := p.Conn.Batch(ctx, sent)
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

// completeResult adds the known answers, and makes the reads that a killed worker or a bundle has left, within the command's time.
func (p packing) completeResult(ctx context.Context, c transport.Command, r transport.Result, known map[string]Answer) (transport.Result, error) {
	limit := cmp.Or(c.Timeout, transport.DefaultTimeout)
	for {
		if len(known) > 0 {
			r = With(r, known)
		}
		var complete bool
		if r, complete = unpack(r); complete {
			phaseOf(ctx).keepAnswers(p.host, c, r)
			return r, nil
		}
		if r.Duration >= limit {
			return transport.Result{}, &transport.TimeoutError{Host: p.host, Command: c.String(), After: limit}
		}
		answers, _ := parse(r.Stdout) // a read without a complete answer is made again
		rest := c                     // if workers achieve nothing on this host, the script runs as it is
		if len(answers) > len(known) {
			l, _ := parseListing(c.Script)
			l.giveUpPmxcfs(answers)
			l.unbundled = true
			rest.Script = l.without(answers).pack()
		}
		rest.Timeout = limit - r.Duration
		next, err := p.Conn.Run(ctx, rest)
		if late, ok := errors.AsType[*transport.TimeoutError](err); ok {
			late.After = limit
		}
		if err != nil {
			return next, err
		}
		known, r.Stdout = answers, next.Stdout
		r.Duration += next.Duration
	}
}

// unpack turns the output of a packed script into that of the original. complete is false if some reads must be made again.
func unpack(r transport.Result) (_ transport.Result, complete bool) {
	marker, _, err := frameStart(r.Stdout)
	if err != nil || r.Dropped > 0 {
		return r, true // Split reports the error
	}
	killed := bytes.HasSuffix(r.Stdout, []byte(marker+interrupted+"\n\n"+marker+"rc 0\n"+marker+"end\n"))
	answers, err := parse(r.Stdout)
	if err != nil && !killed {
		return r, true
	}
	delete(answers, interrupted)
	complete = unbundle(answers, strings.Trim(marker, "@ "))
	r.Stdout = []byte(marker + "begin\n" + marker + "end\n")
	return With(r, answers), complete && !killed
}

// giveUpPmxcfs marks the remaining reads of pmxcfs as hung if one of them has hung: each would wait for its whole limit.
func (l listing) giveUpPmxcfs(answers map[string]Answer) {
	if !slices.ContainsFunc(l.reads, func(r listedRead) bool { return r.Pmxcfs && answers[r.Name].Hung() }) {
		return
	}
	for _, r := range l.without(answers).reads {
		if r.Pmxcfs {
			answers[r.Name] = Answer{RC: 124}
		}
	}
}
