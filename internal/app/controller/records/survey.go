package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/sourcegraph/conc/pool"
)

// stragglers is how long the remaining hosts are waited for once the answers are conclusive.
const stragglers = 3 * time.Second

// Nodes reads the records on some hosts of a site.
type Nodes struct {
	Site    *inventory.Site
	Hosts   []string
	Connect engine.Connect
}

// InconclusiveError says that hosts which may have a newer record could not be read.
type InconclusiveError struct{ Cause error }

func (e *InconclusiveError) Error() string {
	return "some run records on the nodes could not be read: " + e.Cause.Error()
}

// Unwrap gives the cause.
func (e *InconclusiveError) Unwrap() error { return e.Cause }

// found is the newest version of a run on the nodes.
type found struct {
	version version
	sizes   map[string]int64 // of its copies, by host
	age     time.Duration    // of the youngest, by its host's own clock; at most liveFor
	settled bool
}

// survey is what the nodes have, by run.
type survey map[string]*found

// add reads the output of listScript.
func (s survey) add(host, listing string) {
	first, rest, _ := strings.Cut(listing, "\n")
	now, err := strconv.ParseInt(first, 10, 64)
	if err != nil {
		return
	}
	for line := range strings.Lines(rest) {
		var modified, size int64
		var name string
		if _, err := fmt.Sscan(line, &modified, &size, &name); err != nil {
			continue
		}
		base, marker := strings.CutSuffix(name, ".settled")
		if marker {
			name = base + ".log"
		}
		id, v, ok := parseName(name)
		if !ok || !marker && size == 0 { // a full disk leaves empty files
			continue
		}
		f := s[id]
		if f == nil || cmp.Or(cmp.Compare(v.generation, f.version.generation), cmp.Compare(v.holder, f.version.holder)) > 0 {
			f = &found{version: v, sizes: map[string]int64{}, age: liveFor}
			s[id] = f
		}
		switch {
		case v != f.version:
		case marker:
			f.settled = true
		default:
			f.sizes[host], f.age = size, min(f.age, time.Unix(now, 0).Sub(time.Unix(modified, 0)).Abs())
		}
	}
}

// final reports whether a local journal has all that a version on the nodes will ever say.
func final(local journal.Meta, v version) bool {
	return local.Generation > v.generation || versionOf(local) == v && (local.Remote == nil || local.Remote.Closed)
}

// newerThan reports whether the nodes may know more than a local journal.
func (f *found) newerThan(local journal.Meta) bool {
	if final(local, f.version) {
		return false
	}
	if versionOf(local) != f.version {
		return true
	}
	for host, size := range f.sizes {
		if size != local.Remote.Sizes[host] {
			return true
		}
	}
	return false
}

// survey asks all hosts at once. With an *InconclusiveError it still returns what it has seen.
func (n Nodes) survey(ctx context.Context) (survey, error) {
	asking, cancel := context.WithCancel(ctx)
	defer cancel()
	giveUp := time.AfterFunc(always, cancel)
	defer giveUp.Stop()
	var mu sync.Mutex
	var errs []error
	all, answered, silent := survey{}, map[string]int{}, map[string]int{}
	for _, host := range n.Hosts {
		silent[clusterOf(n.Site, host)]++
	}
	enough := func() bool {
		for cluster := range silent {
			if !conclusive(answered[cluster], silent[cluster]) {
				return false
			}
		}
		return true
	}
	asks := pool.New().WithMaxGoroutines(64)
	for _, host := range n.Hosts {
		asks.Go(func() {
			listing, err := output(asking, n.Connect, host, transport.Command{Script: listScript, Argv: []string{Dir}})
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				errs = append(errs, err)
				return
			}
			all.add(host, string(listing))
			answered[clusterOf(n.Site, host)]++
			if silent[clusterOf(n.Site, host)]--; enough() {
				giveUp.Reset(stragglers)
			}
		})
	}
	asks.Wait()
	if ctx.Err() == nil && !enough() {
		return all, &InconclusiveError{errors.Join(errs...)}
	}
	return all, context.Cause(ctx)
}

// Verify fails with ErrSuperseded if another controller has worked on one of the runs since its journal was read. Call it with the lease held.
func (n Nodes) Verify(ctx context.Context, runs []journal.Meta) error {
	all, _ := n.survey(ctx) // these hosts have just given the lease; one that cannot list records keeps none
	for _, local := range runs {
		f := all[local.ID]
		if f == nil || !f.newerThan(local) {
			continue
		}
		moved := versionOf(local) != f.version
		for host, size := range f.sizes { // a node that was down may only have brought an old copy back
			moved = moved || local.Remote.Sizes[host] > 0 && size > local.Remote.Sizes[host]
		}
		if moved {
			return fmt.Errorf("run %s: %w", local.ID, ErrSuperseded)
		}
	}
	return context.Cause(ctx)
}
