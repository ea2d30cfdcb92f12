package scripts

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/sourcegraph/conc"
)

// runningRead is the question to a node which guests run on it. The answer is there when done is closed.
type runningRead struct {
	done    chan struct{}
	running map[int]guest.Kind
	err     error
}

// askLive is ask, and in the same round trip asks all nodes which guests run. The cluster's own list lags by up to ten seconds, so a
// script would not see what it has just started or stopped. Guests of a node that cannot be asked keep the cluster's status.
func (c *cluster) askLive(ctx context.Context, node string) (*guest.Site, error) {
	var readers conc.WaitGroup
	defer readers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // nodes that are offline or empty are not waited for
	reads := map[string]*runningRead{}
	for _, name := range c.wanted.Nodes {
		r := &runningRead{done: make(chan struct{})}
		reads[name] = r
		readers.Go(func() {
			defer close(r.done)
			conn, err := c.connect(ctx, name)
			if r.err = err; err == nil {
				r.running, r.err = guest.ReadRunning(ctx, name, conn)
			}
		})
	}
	site, err := c.ask(ctx, node)
	if err != nil {
		return nil, err
	}
	for i, g := range site.Guests {
		if r := reads[g.Node]; r != nil && site.Online(g.Node) {
			<-r.done
			site.Guests[i].Status = correctedStatus(g, r.running[g.ID] != "", r.err)
		}
	}
	return site, nil
}

// liveStatus is the status that askLive would give one guest whose node is online.
func (c *cluster) liveStatus(ctx context.Context, g guest.Guest) string {
	if !slices.Contains(c.wanted.Nodes, g.Node) {
		return g.Status
	}
	var runs bool
	conn, err := c.connect(ctx, g.Node)
	if err == nil {
		runs, err = guest.Runs(ctx, conn, g)
	}
	return correctedStatus(g, runs, err)
}

// correctedStatus corrects the cluster's status of a guest by the answer of its node.
func correctedStatus(g guest.Guest, runs bool, err error) string {
	switch {
	case err != nil:
		return g.Status
	case !runs:
		return "stopped"
	case g.Status == "" || g.Status == "unknown" || g.Status == "stopped":
		return "running"
	}
	return g.Status // "paused" and the like say more than the process does
}
