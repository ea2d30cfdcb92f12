package transport

import (
	"context"
	"io"
	"slices"
	"strings"
	"sync"
)

// Prefetch answers reads that were fetched beforehand, many in one round trip. It is for the reads that modules announce
// as probes: the engine fetches those of many tasks at once, and each task then asks for its own and finds it here.
//
// An answer is handed out as often as it was listed and then forgotten, so that a wait that polls with the same command
// sees the host and not a memory of it. Whatever changes the host drops all answers.
type Prefetch struct {
	next Conn

	mu      sync.Mutex
	answers map[Identity]*answer
	flights map[flightKey]*flight // under way, of those who read together
	follow  wanted
	epoch   int // counts what may have changed the host; answers of an older epoch are not kept
	changes int // under way; nothing is kept meanwhile
	stats   PrefetchStats

	overlapped bool // the changes under way have not been alone
}

type answer struct {
	result Result
	left   int
}

// PrefetchStats counts what a Prefetch did.
type PrefetchStats struct {
	// Fetched are commands sent ahead, Hits the reads answered from them, Misses the reads that had to be sent.
	Fetched, Hits, Misses int
	// Trips are the exchanges with the host: single commands, batches, transfers.
	Trips int
}

// NewPrefetch puts a Prefetch on a connection.
func NewPrefetch(next Conn) *Prefetch {
	return &Prefetch{next: next, answers: map[Identity]*answer{}}
}

// wanted are distinct reads, and how often the answer to each will be asked for.
type wanted struct {
	commands []Command
	uses     []int
}

// distinct lists each read once, except for those to be skipped.
func distinct(cs []Command, skip func(Identity) bool) (w wanted) {
	place := map[Identity]int{}
	for _, c := range cs {
		id := c.Identity()
		if c.Mutates || skip(id) {
			continue
		}
		if i, listed := place[id]; listed {
			w.uses[i]++
			continue
		}
		place[id], c.Output = len(w.uses), nil // nobody listens yet
		w.commands, w.uses = append(w.commands, c), append(w.uses, 1)
	}
	return w
}

// Prefetch sends reads ahead in one round trip. A command that is listed several times is sent once and answers as many
// reads. Commands that have an answer waiting are not sent again. A command that mutates is refused.
func (p *Prefetch) Prefetch(ctx context.Context, cs []Command) error {
	for _, c := range cs {
		if c.Mutates {
			return &ReadOnlyError{Command: c.String()}
		}
	}
	send, epoch := p.plan(cs)
	if len(send.commands) == 0 {
		return nil
	}
	results, err := p.next.Batch(ctx, send.commands)
	p.keep(send, results, epoch)
	return err
}

// plan decides what must be sent.
func (p *Prefetch) plan(cs []Command) (send wanted, epoch int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	send = distinct(cs, func(id Identity) bool {
		a := p.answers[id]
		if a != nil {
			a.left++
		}
		return a != nil
	})
	p.stats.Fetched += len(send.commands)
	if len(send.commands) > 0 {
		p.stats.Trips++
	}
	return send, p.epoch
}

// keep stores answers unless the host may have changed since they were asked for, or is changing. The last reads may have no result.
func (p *Prefetch) keep(sent wanted, results []Result, epoch int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.epoch != epoch || p.changes > 0 {
		return
	}
	for i, r := range results {
		id := sent.commands[i].Identity()
		if a := p.answers[id]; a != nil {
			a.left += sent.uses[i]
			continue
		}
		p.answers[id] = &answer{result: r, left: sent.uses[i]}
	}
}

// take hands out an answer.
func (p *Prefetch) take(ctx context.Context, c Command) (Result, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	id := c.Identity()
	a := p.answers[id]
	if a == nil || WantsFresh(ctx) {
		p.stats.Misses++
		p.stats.Trips++
		return Result{}, false
	}
	r := a.result
	if a.left--; a.left <= 0 {
		delete(p.answers, id)
	} else {
		r.Stdout, r.Stderr = slices.Clone(r.Stdout), slices.Clone(r.Stderr)
	}
	p.stats.Hits++
	r.Cached, r.Duration = true, 0
	return r, true
}

// Follow names reads to be sent in the same flight as the next command that mutates, right behind it: its proof, and
// what the next task will ask. Their answers wait as if they had been prefetched. It replaces what was named before.
func (p *Prefetch) Follow(cs []Command) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.follow = distinct(cs, func(Identity) bool { return false })
}

// Forget drops all answers, and what was to follow.
func (p *Prefetch) Forget() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.epoch++
	clear(p.answers)
	p.follow = wanted{}
}

// Stats returns the counts so far.
func (p *Prefetch) Stats() PrefetchStats {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stats
}

// change drops all answers: the host is about to be changed, or has been. It returns the reads to follow, once each.
func (p *Prefetch) change() (follow wanted) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.epoch++
	p.overlapped = p.changes > 0
	p.changes++
	clear(p.answers)
	follow, p.follow = p.follow, wanted{}
	return follow
}

// after ends a change. Reads that ran while it went on are not kept; those that followed it are, unless another change
// overlapped it: they may be older than that one.
func (p *Prefetch) after(follow wanted, results []Result) {
	p.mu.Lock()
	p.epoch++
	p.changes--
	if p.overlapped {
		results = nil
	}
	clear(p.answers)
	epoch := p.epoch
	p.stats.Trips++
	p.stats.Fetched += len(follow.commands)
	p.mu.Unlock()
	p.keep(follow, results, epoch)
}

// Run answers a read from what was fetched, if it was.
func (p *Prefetch) Run(ctx context.Context, c Command) (Result, error) {
	if !c.Mutates {
		if r, ok := p.take(ctx, c); ok {
			replay(c, r)
			return r, nil
		}
		return p.next.Run(ctx, c)
	}
	follow := p.change()
	if len(follow.commands) == 0 {
		defer p.after(wanted{}, nil)
		return p.next.Run(ctx, c)
	}
	results, err := p.next.Batch(ctx, slices.Concat([]Command{c}, follow.commands))
	if len(results) == 0 {
		p.after(wanted{}, nil)
		return Result{}, err
	}
	// The command itself has ended; that a read behind it failed shows when somebody asks for it.
	p.after(follow, results[1:])
	return results[0], nil
}

// replay hands the lines of an answer to a listener, as if they came now.
func replay(c Command, r Result) {
	if c.Output == nil {
		return
	}
	for stream, out := range [][]byte{Stdout: r.Stdout, Stderr: r.Stderr} {
		for line := range strings.Lines(string(out)) {
			c.Output(Stream(stream), strings.TrimSuffix(line, "\n"))
		}
	}
}

// Batch answers the reads that were fetched and sends the rest. With a command that mutates the whole batch is sent.
func (p *Prefetch) Batch(ctx context.Context, cs []Command) ([]Result, error) {
	if slices.ContainsFunc(cs, func(c Command) bool { return c.Mutates }) {
		follow := p.change()
		results, err := p.next.Batch(ctx, slices.Concat(cs, follow.commands))
		extra := max(0, len(results)-len(cs))
		p.after(follow, results[len(results)-extra:])
		if extra > 0 || len(results) == len(cs) {
			return results[:len(cs)], nil
		}
		return results, err
	}
	return p.batchReads(ctx, cs)
}

func (p *Prefetch) batchReads(ctx context.Context, cs []Command) ([]Result, error) {
	results := make([]Result, len(cs))
	var send []Command
	var place []int
	for i, c := range cs {
		if r, ok := p.take(ctx, c); ok {
			replay(c, r)
			results[i] = r
			continue
		}
		send, place = append(send, c), append(place, i)
	}
	if len(send) == 0 {
		return results, nil
	}
	p.mu.Lock()
	p.stats.Trips -= len(send) - 1 // take counted one for each
	p.mu.Unlock()
	fresh, err := p.next.Batch(ctx, send)
	for i, r := range fresh {
		results[place[i]] = r
	}
	if err != nil && len(fresh) < len(send) {
		return results[:place[len(fresh)]], err
	}
	return results, nil
}

// Put changes the host. The reads that were to follow are fetched right behind it.
func (p *Prefetch) Put(ctx context.Context, f File) error {
	follow := p.change()
	err := p.next.Put(ctx, f)
	if err != nil || len(follow.commands) == 0 {
		p.after(wanted{}, nil)
		return err
	}
	results, _ := p.next.Batch(ctx, follow.commands) // a read that failed shows when somebody asks for it
	p.after(follow, results)
	return nil
}

// Get passes through.
func (p *Prefetch) Get(ctx context.Context, path string, w io.Writer) error {
	p.mu.Lock()
	p.stats.Trips++
	p.mu.Unlock()
	return p.next.Get(ctx, path, w)
}

// Close closes the connection below.
func (p *Prefetch) Close() error { return p.next.Close() }
