package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/zclconf/go-cty/cty"
)

type (
	conn    = transport.Conn
	command = transport.Command
)

// calm tells when nothing is being changed: then reads of several tasks and hosts may share an answer.
type calm struct {
	mu    sync.Mutex
	busy  int    // changes under way
	epoch uint64 // changes that began or ended
}

// change begins a change, which lasts until the returned function is called.
func (c *calm) change() (over func()) {
	c.step(1)
	return func() { c.step(-1) }
}

func (c *calm) step(by int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.busy += by
	c.epoch++
}

// quiet is what transport's Together asks.
func (c *calm) quiet() (epoch uint64, still bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.epoch, c.busy == 0
}

// fresh is how long reads of an apply stay good while nothing is known to have changed. Batches of tasks that change
// nothing take far less; a gate that is passed after a long step must look again.
const fresh = 3 * time.Second

// links are the connections of a run, one for each host.
type links struct {
	e      *Engine
	dials  chan struct{}
	writes atomic.Uint64 // mutating commands on any host, so that reads before one can be told from reads after it
	calm   calm
	memory memory

	mu     sync.Mutex
	byHost map[string]*link
	closed bool
}

// link is the connection to one host with its decorators.
type link struct {
	of   *links
	host inventory.Host
	// offline says that the host is off, and dialled in the background.
	offline atomic.Bool

	mu      sync.Mutex
	dialing chan struct{} // closed when the attempt to connect ends; nil if there is none
	err     error         // of the last attempt
	tries   int           // attempts that were not cancelled
	// excluded says that err stands for the rest of the run, which has no lease on the host.
	excluded bool

	raw   conn                // reports its commands; nil until connected
	reads *transport.Prefetch // over raw
	step  string              // what the host is at, for reported commands
	facts cty.Value
	// factsErr says why another host's task could not get the facts.
	factsErr error
	// factsOutdated says that the host may have changed since the facts were read.
	factsOutdated bool
	warm          int // tasks up to this index were prefetched; -1 for none
	warmAt        time.Time
	writes        uint64 // of the links when it was warmed
	follows       int    // what warm becomes when the next command mutates
}

func (l *links) of(site *inventory.Site, host string) (*link, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if k, ok := l.byHost[host]; ok {
		return k, nil
	}
	if l.closed {
		return nil, errors.New("the run has finished")
	}
	h, ok := site.Host(host)
	if !ok {
		return nil, fmt.Errorf("%q is not a host of this site", host)
	}
	k := &link{of: l, host: h, warm: -1, follows: -1, facts: cty.NilVal}
	l.byHost[host] = k
	return k, nil
}

// get returns a link that is connected. A host that could not be reached while planning is not dialled again until the
// plan is performed.
func (l *links) get(ctx context.Context, site *inventory.Site, host string) (*link, error) {
	k, err := l.of(site, host)
	if err != nil {
		return nil, err
	}
	return k, k.connect(ctx, false)
}

// connect dials the host unless it is connected. Callers that come during an attempt share its outcome, so that none
// waits for more than one. again allows a new attempt after one that failed.
func (k *link) connect(ctx context.Context, again bool) error {
	for {
		k.mu.Lock()
		attempt, err, tries := k.dialing, k.err, k.tries
		switch {
		case k.excluded, k.raw != nil, attempt == nil && err != nil && !again:
			k.mu.Unlock()
			return err
		case attempt == nil:
			k.dialing = make(chan struct{})
			k.mu.Unlock()
			return k.dial(ctx)
		}
		k.mu.Unlock()
		select {
		case <-attempt:
			k.mu.Lock()
			again = again && k.tries == tries
			k.mu.Unlock()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// dial makes the attempt that connect has announced.
func (k *link) dial(ctx context.Context) error {
	defer func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		close(k.dialing)
		k.dialing = nil
	}()
	select {
	case k.of.dials <- struct{}{}:
		defer func() { <-k.of.dials }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	e := k.of.e
	start := e.cfg.Clock.Now()
	c, err := e.cfg.Dial(ctx, k.host)
	if ctx.Err() != nil && err != nil {
		return context.Cause(ctx) // nothing was learned about the host
	}
	told := event.HostConnected{Address: k.host.Place(), Duration: e.cfg.Clock.Now().Sub(start)}
	told.Key = err == nil && e.cfg.LoggedInByKey != nil && e.cfg.LoggedInByKey(k.host.Name)
	k.mu.Lock()
	k.tries++
	if !k.excluded {
		k.err = err
	}
	if err != nil {
		told.Error = err.Error()
	} else {
		k.raw = transport.Trace(k.host.Name, k.ran)(c)
		k.reads = transport.NewPrefetch(k.raw)
	}
	k.mu.Unlock()
	if err == nil || !k.offline.Load() {
		e.tell(ctx, "", k.host.Name, told)
	}
	return err
}

// failed reports whether a host was dialled in vain.
func (l *links) failed(host string) bool {
	l.mu.Lock()
	k := l.byHost[host]
	l.mu.Unlock()
	if k == nil {
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.err != nil
}

func (l *links) facts(host string) cty.Value {
	l.mu.Lock()
	k := l.byHost[host]
	l.mu.Unlock()
	if k == nil {
		return cty.NilVal
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.facts
}

func (l *links) close() error {
	l.mu.Lock()
	l.closed = true
	all := l.byHost
	l.byHost = map[string]*link{}
	l.mu.Unlock()
	errs := wait.All(slices.Collect(maps.Values(all)), len(all), func(k *link) error {
		if raw, _ := k.conns(); raw != nil {
			return raw.Close()
		}
		return nil
	})
	return errors.Join(errs...)
}

// conns gives the bare and the caching connection; nil before the host was reached.
func (k *link) conns() (conn, *transport.Prefetch) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.raw, k.reads
}

// at notes what the host is working at, for the commands that are reported.
func (k *link) at(step string) {
	k.mu.Lock()
	k.step = step
	k.mu.Unlock()
}

// warmed notes that the reads of tasks up to index are cached.
func (k *link) warmed(index int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.warm, k.warmAt, k.writes = index, k.of.e.cfg.Clock.Now(), k.of.writes.Load()
}

// isWarm reports whether the reads of a task are cached and good. strict asks that nothing changed on any host since.
func (k *link) isWarm(index int, strict bool) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.warm >= index && !k.stale(strict)
}

func (k *link) stale(strict bool) bool {
	return k.of.e.cfg.Clock.Now().Sub(k.warmAt) > fresh || strict && k.writes != k.of.writes.Load()
}

// freshen forgets cached reads that are too old.
func (k *link) freshen(strict bool) {
	k.mu.Lock()
	old := k.warm < 0 || k.stale(strict)
	if old {
		k.warm = -1
	}
	reads := k.reads
	k.mu.Unlock()
	if old && reads != nil {
		reads.Forget()
	}
}

// forget drops all cached reads.
func (k *link) forget() {
	k.mu.Lock()
	k.warm, k.follows = -1, -1
	k.factsOutdated = true
	reads := k.reads
	k.mu.Unlock()
	if reads != nil {
		reads.Forget()
	}
}

// ahead fetches reads in one round trip. Each is expected twice: by Plan, and by Read for the outputs.
func (k *link) ahead(ctx context.Context, probes []command) error {
	_, reads := k.conns()
	if reads == nil || len(probes) == 0 {
		return nil
	}
	return reads.Prefetch(ctx, slices.Concat(probes, probes))
}

// follow asks that reads travel with the next mutating command; they warm the tasks up to index.
func (k *link) follow(probes []command, index int) {
	k.mu.Lock()
	k.follows = index
	reads := k.reads
	k.mu.Unlock()
	if reads != nil {
		reads.Follow(slices.Concat(probes, probes)) // see ahead
	}
}

// anew drops all cached reads, and lets hosts be dialled again that could not be reached.
func (l *links) anew() {
	l.memory.clear()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, k := range l.byHost {
		k.forget()
		k.mu.Lock()
		if !k.excluded {
			k.err = nil
		}
		k.mu.Unlock()
	}
}

// mutating notes that the host is about to change: what was cached is void, except for what follows the change.
func (k *link) mutating() {
	k.of.writes.Add(1)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.warm, k.follows = k.follows, -1
	k.factsOutdated = true
	k.warmAt, k.writes = k.of.e.cfg.Clock.Now(), k.of.writes.Load()
}

// ran tells the bus of a command that went over the wire.
func (k *link) ran(t transport.Traced) {
	exit := t.Result.Exit
	if t.Err != nil {
		exit = -1
	}
	k.mu.Lock()
	step := k.step
	k.mu.Unlock()
	k.of.e.tell(context.Background(), step, k.host.Name, event.CommandRan{
		Command: Shown(t.Command), Exit: exit, Mutates: t.Command.Mutates, Duration: t.Took,
	})
}

// Shown is a command as -vv and the events have it: a script together with what it was given, since many reads share a
// script and differ in their arguments only.
func Shown(c transport.Command) string {
	text := c.String()
	if c.Script == "" || len(c.Argv) == 0 {
		return text
	}
	const most = 200 // bytes of arguments
	given := strings.Join(c.Argv, " ")
	if len(given) > most {
		given = strings.ToValidUTF8(given[:most], "") + "…"
	}
	return text + " -- " + given
}
