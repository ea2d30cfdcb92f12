package records

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Lookout finds the runs that may bear on temporary changes for a reader of the nodes, without a round trip of its own.
// The zero value is ready, and serves one reading.
type Lookout struct {
	// ExtraReads are further reads that travel along. Answers has what each host has said to them.
	ExtraReads []transport.Command
	Answers    map[string][]transport.Result

	mu        sync.Mutex
	asked     map[string]bool    // hosts
	unsettled map[string]version // by run
}

// AttachTo gives connections on which the first command for each host takes the question along.
func (l *Lookout) AttachTo(connect engine.Connect) engine.Connect {
	l.asked, l.unsettled, l.Answers = map[string]bool{}, map[string]version{}, map[string][]transport.Result{}
	return func(ctx context.Context, host string) (transport.Conn, error) {
		conn, err := connect(ctx, host)
		l.mu.Lock()
		defer l.mu.Unlock()
		if err != nil || l.asked[host] {
			return conn, err
		}
		l.asked[host] = true
		return looking{conn, l, host}, nil
	}
}

// RunsToFetch are the runs that were seen, and that the store lacks or has an outdated copy of.
func (l *Lookout) RunsToFetch(store *journal.Store) (ids []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, v := range l.unsettled {
		if local, err := store.Info(id); err != nil || !final(local.Meta, v) {
			ids = append(ids, id)
		}
	}
	return ids
}

// Unsettled are the runs that were seen, in the order of their IDs. Those that are under way are among them.
func (l *Lookout) Unsettled() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Sorted(maps.Keys(l.unsettled))
}

type looking struct {
	transport.Conn
	l    *Lookout
	host string
}

// Run runs one command.
func (c looking) Run(ctx context.Context, command transport.Command) (transport.Result, error) {
	listed, results, err := behind(ctx, c.Conn, listUnsettled, append([]transport.Command{command}, c.l.ExtraReads...), command)
	if err != nil {
		return transport.Result{}, err
	}
	c.l.mu.Lock()
	defer c.l.mu.Unlock()
	addUnsettled(c.l.unsettled, listed.Out())
	c.l.Answers[c.host] = results[1:]
	return results[0], nil
}

var listUnsettled = transport.Command{Script: unsettledScript, Argv: []string{Dir}}

// addUnsettled reads the output of listUnsettled.
func addUnsettled(to map[string]version, listing string) {
	for name := range strings.FieldsSeq(listing) {
		if id, v, ok := parseName(name); ok && v.generation > to[id].generation {
			to[id] = v
		}
	}
}
