package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/inventory"
)

// A host of the inventory may be a guest (a VM or container) that the same run creates or starts. The plan then defers its
// tasks instead of failing, and the run waits for the guest to boot.

// guestLoginTimeout is how long a task waits for a host that is a guest to accept a login.
const guestLoginTimeout = 5 * time.Minute

// guestChangeID returns the ID of a change that creates or updates a guest. It is the prefix of the IDs of the guest's
// other changes.
func guestChangeID(g *inventory.Guest) string { return "guest/" + strconv.Itoa(g.ID) }

// stoppedError is the connection error for a guest that exists but is not running.
type stoppedError interface {
	error
	Stopped()
}

// reasonToAwaitGuest returns the reason for deferring a task on an unreachable guest, or "" if the guest is not
// expected to start.
func (p *planner) reasonToAwaitGuest(h inventory.Host, planned []module.Planned, unreachable error) string {
	if h.Guest == nil {
		return ""
	}
	id := guestChangeID(h.Guest)
	_, stopped := errors.AsType[stoppedError](unreachable)
	isStartPlanned := slices.ContainsFunc(planned, func(c module.Planned) bool {
		if stopped && c.Action == module.Update {
			return false // a new config starts nothing
		}
		return c.Action != module.Delete && (c.ID == id || strings.HasPrefix(c.ID, id+"/"))
	})
	_, isPermanent := errors.AsType[*module.FatalError](unreachable)
	isResume := p.e.cfg.Past != nil // The guest may still be booting.
	followsDeferredTask := p.unsure // That task may create the guest.
	mayStart := !isPermanent && (isResume || followsDeferredTask)
	if isStartPlanned || mayStart {
		return awaitedGuest
	}
	return ""
}

const awaitedGuest = "known after the guest is up"

// connectWhenBooted connects to the host of a task. It gives a guest the time to boot.
func (t *target) connectWhenBooted(ctx context.Context, h inventory.Host) error {
	connect := func(ctx context.Context) error {
		_, err := t.link(ctx, h.Name)
		return err
	}
	if h.Guest == nil {
		return connect(ctx)
	}
	return t.WaitFor(ctx, module.Condition{Name: fmt.Sprintf("%s accepts a login", h.Name), Check: connect, Timeout: guestLoginTimeout})
}

// disconnectRestartedGuest closes the connection to a guest that the change has started or restarted, because its
// address and host key may have changed.
func (c *runningChange) disconnectRestartedGuest() {
	// The ID has the form guest/100/start, followed by [KEY] in a for_each.
	id, what, _ := strings.Cut(strings.TrimPrefix(c.ID, "guest/"), "/")
	if what, _, _ = strings.Cut(what, "["); what != "start" && what != "restart" {
		return
	}
	for _, h := range c.r.b.rb.Site.Hosts {
		if h.Guest == nil || strconv.Itoa(h.Guest.ID) != id || h.Guest.Cluster != c.r.b.clusterOf(c.Host) {
			continue
		}
		c.r.e.links.drop(h.Name)
	}
}

func (b *book) clusterOf(host string) string {
	if h := b.host(host); h != nil {
		return h.Cluster
	}
	return ""
}

// nodesHostingGuests are the nodes of the clusters in which the book's guests run.
func (b *book) nodesHostingGuests() (nodes []string) {
	seen := map[string]bool{}
	for _, name := range b.hosts {
		g := b.host(name).Guest
		if g == nil || seen[g.Cluster] {
			continue
		}
		if cluster, ok := b.rb.Site.Cluster(g.Cluster); ok {
			nodes = append(nodes, cluster.Nodes...)
			seen[g.Cluster] = true
		}
	}
	return nodes
}

// drop forgets the connection to a host, so that the next task makes a new one.
func (l *links) drop(host string) {
	l.mu.Lock()
	k := l.byHost[host]
	delete(l.byHost, host)
	l.mu.Unlock()
	if k == nil {
		return
	}
	if raw, _ := k.conns(); raw != nil {
		_ = raw.Close() // the other end is gone
	}
}
