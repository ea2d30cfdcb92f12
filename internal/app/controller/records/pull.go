package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc/pool"
)

const (
	// maxLog bounds the memory that one copy may take.
	maxLog = 256 << 20
	// readWithin bounds reading it.
	readWithin = 2 * time.Minute
)

// Import says which records Pull takes, and where to.
type Import struct {
	Store *journal.Store
	// Wanted selects runs. Those that may bear on temporary changes are always taken: a revert is on record in the run that made it.
	Wanted func(id string) bool
	// Lab says that the nodes are simulated. Records of labs and of real hosts never mix.
	Lab bool
	// Localize makes an invocation from a node safe to use here. local is nil if the run is new to the store.
	Localize func(remote journal.Meta, local *journal.Meta) journal.Meta
	Now      func() time.Time
}

// Pull brings the store up to date with the nodes. After an *InconclusiveError the store has what could be read.
func (n Nodes) Pull(ctx context.Context, to Import) error {
	all, err := n.survey(ctx)
	seen := to.Now()
	reads := pool.New().WithErrors().WithMaxGoroutines(4)
	for id, f := range all {
		var local *journal.Meta
		if info, err := to.Store.Info(id); err == nil {
			diverged := info.Remote != nil && info.Remote.Diverged && to.Wanted(id)
			if local = &info.Meta; info.Lab != to.Lab || !diverged && !f.newerThan(info.Meta) {
				continue
			}
		}
		if local != nil || !f.settled || to.Wanted(id) {
			reads.Go(func() error { return n.pull(ctx, to, id, f, local, seen) })
		}
	}
	return cmp.Or(reads.Wait(), err)
}

func (n Nodes) pull(ctx context.Context, to Import, id string, f *found, local *journal.Meta, seen time.Time) error {
	a := assembly{id: id}
	remote := &journal.Remote{Holder: f.version.holder, Sizes: map[string]int64{}}
	var errs []error
	var clusters []string
	for _, host := range slices.SortedFunc(maps.Keys(f.sizes), func(a, b string) int { return cmp.Compare(f.sizes[b], f.sizes[a]) }) {
		cluster := clusterOf(n.Site, host)
		if !a.complete() {
			log, err := n.read(ctx, host, fmt.Sprintf("%s/%s/%s.log", Dir, id, f.version), f.sizes[host])
			if err != nil {
				errs = append(errs, err)
				continue
			}
			a.add(log, n.speaksFor(host))
		}
		remote.Sizes[host], clusters = f.sizes[host], append(clusters, cluster)
	}
	if len(errs) > 0 && !conclusive(len(remote.Sizes), len(errs)) {
		return &InconclusiveError{errors.Join(errs...)}
	}
	if a.header.Revision == 0 || !credible(a.header.Meta, clusters, to.Lab) {
		return nil
	}
	if !n.hear(ctx, &a, fmt.Sprintf("%s/%s/%s.log", Dir, id, f.version)) {
		clear(remote.Sizes) // so that the next pull tries again
	}
	if remote.Closed = a.complete(); a.header.Final == 0 && f.age < liveFor {
		remote.LiveUntil, remote.Question = seen.Add(liveFor-f.age), a.header.Question
	}
	m := to.Localize(a.header.Meta, local)
	m.Generation, m.Remote = f.version.generation, remote
	lines, history := a.journal()
	err := to.Store.Import(m, lines, history)
	if _, busy := errors.AsType[*journal.BusyError](err); busy {
		return nil // that process finds out by itself
	}
	return err
}

// speaksFor says for which hosts the copy of a host may hold commands.
func (n Nodes) speaksFor(host string) func(other string) bool {
	cluster := clusterOf(n.Site, host)
	return func(other string) bool {
		return other == host || (cluster != "" && clusterOf(n.Site, other) == cluster)
	}
}

// hear reads the undos that scripts have registered for hosts outside the surveyed ones, from those that may speak for
// them. It reports whether it has found all.
func (n Nodes) hear(ctx context.Context, a *assembly, file string) bool {
	all, asked := true, map[string]bool{}
	for offset, about := range maps.Clone(a.unheard) {
		for _, h := range n.Site.Hosts {
			if a.lines[offset].text != nil || asked[h.Name] || !n.speaksFor(h.Name)(about) {
				continue
			}
			asked[h.Name] = true
			if log, err := n.read(ctx, h.Name, file, transport.OutputLimit); err == nil {
				a.add(log, n.speaksFor(h.Name))
			}
		}
		all = all && a.lines[offset].text != nil
	}
	return all
}

// credible reports whether an invocation may have come from hosts of these clusters, and is fit to be printed.
func credible(m journal.Meta, clusters []string, lab bool) bool {
	foreign := m.Command == "apply" && m.Cluster != "" && !slices.Contains(clusters, m.Cluster)
	return m.Lab == lab && !foreign && !strings.ContainsFunc(m.By()+m.Runbook+m.Cluster+m.Version+strings.Join(m.Withheld, ""), unicode.IsControl)
}

func (n Nodes) read(ctx context.Context, host, file string, size int64) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, readWithin)
	defer cancel()
	if size < transport.OutputLimit/2 { // a command is quicker than a transfer
		return output(ctx, n.Connect, host, transport.Command{Argv: []string{"cat", file}})
	}
	conn, err := n.Connect(ctx, host)
	if err != nil {
		return nil, err
	}
	var log bounded
	err = conn.Get(ctx, file, &log)
	return log, err
}

type bounded []byte

// Write appends up to maxLog bytes in all.
func (b *bounded) Write(p []byte) (int, error) {
	if len(*b)+len(p) > maxLog {
		return 0, fmt.Errorf("the record is larger than %d MiB", maxLog>>20)
	}
	*b = append(*b, p...)
	return len(p), nil
}
