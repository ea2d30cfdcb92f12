package changelog

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Updates are the packages that get another version, by host.
type Updates map[string][]module.Version

// Add leaves out removals, and what it has already.
func (u Updates) Add(host string, versions []module.Version) {
	for _, v := range versions {
		if v.After != "" && v.After != v.Before {
			u[host] = lists.AppendNew(u[host], v)
		}
	}
}

// Connect gives the connection to a host. The caller keeps it.
type Connect func(ctx context.Context, host string) (transport.Conn, error)

// Reader collects changelogs, each once, also for several clusters at a time.
type Reader struct {
	patience time.Duration

	mu    sync.Mutex
	moves []move
	logs  map[release]*log
}

// log is the changelog of a source, or why it is missing. turn is its lock.
type log struct {
	turn    chan struct{}
	entries []entry
	failure error
}

const (
	// hostsAsked is how many hosts are asked for one changelog.
	hostsAsked = 2
	// longest bounds a Read that keeps getting answers, in multiples of the patience.
	longest = 15
)

var errLate = errors.New("the request timed out")

// NewReader makes a reader that waits for each answer no longer than patience.
func NewReader(patience time.Duration) *Reader {
	return &Reader{patience: patience, logs: map[release]*log{}}
}

// Read fetches the changelogs of some updates, for as long as they keep arriving. What it lacks is in the Report.
func (r *Reader) Read(ctx context.Context, updates Updates, connect Connect) {
	ctx, cancel := context.WithTimeout(ctx, longest*r.patience)
	defer cancel()
	nodes := r.survey(ctx, updates, connect)
	wanted := r.register(nodes, updates)
	silence := r.patience * 3 / 2 // time for another way after one that hangs
	giveUp := time.AfterFunc(silence, cancel)
	defer giveUp.Stop()
	var fetching sync.WaitGroup
	byName := func(a, b release) int { return cmp.Compare(a.String(), b.String()) }
	for i, source := range slices.SortedFunc(maps.Keys(wanted), byName) {
		fetching.Go(func() {
			if r.fetch(ctx, source, wanted[source], candidates(nodes, wanted[source], i)) {
				giveUp.Reset(silence)
			}
		})
	}
	fetching.Wait()
}

func (r *Reader) survey(ctx context.Context, updates Updates, connect Connect) (nodes []*node) {
	ctx, cancel := context.WithTimeout(ctx, 2*r.patience)
	defer cancel()
	var asking sync.WaitGroup
	for _, host := range slices.Sorted(maps.Keys(updates)) {
		n := &node{name: host, patience: r.patience}
		nodes = append(nodes, n)
		asking.Go(func() { n.failure = n.open(ctx, updates[host], connect) })
	}
	asking.Wait()
	return nodes
}

// register notes the updates for the report, and returns the sources to fetch with their binaries.
func (r *Reader) register(nodes []*node, updates Updates) map[release][]release {
	records := map[release]record{}
	for _, n := range nodes {
		maps.Copy(records, n.records)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	wanted := map[release][]release{}
	for _, n := range nodes {
		for _, m := range movesOf(n.name, updates[n.name], n.survey, records) {
			r.moves = append(r.moves, m)
			if m.since != m.source.version {
				wanted[m.source] = lists.AppendNew(wanted[m.source], m.binary)
				r.logs[m.source] = cmp.Or(r.logs[m.source], &log{turn: make(chan struct{}, 1)})
			}
		}
	}
	return wanted
}

// candidates are the hosts to ask: first those with an archive. turn spreads the work over those that are alike.
func candidates(nodes []*node, binaries []release, turn int) []*node {
	turn %= len(nodes)
	nodes = slices.Concat(nodes[turn:], nodes[:turn])
	slices.SortStableFunc(nodes, func(a, b *node) int { return b.fitness(binaries) - a.fitness(binaries) })
	return nodes[:min(len(nodes), hostsAsked)]
}

func (r *Reader) fetch(ctx context.Context, source release, binaries []release, nodes []*node) (had bool) {
	r.mu.Lock()
	l := r.logs[source]
	r.mu.Unlock()
	if !take(ctx, l.turn) {
		return false
	}
	defer func() { <-l.turn }()
	for i := 0; i < len(nodes) && l.entries == nil; i++ {
		entries, err := nodes[i].fetch(ctx, source, binaries)
		l.entries, l.failure = entries, cmp.Or(l.failure, err)
	}
	return l.entries != nil
}

func take(ctx context.Context, slots chan<- struct{}) bool {
	select {
	case slots <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}
