package behind

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/pkgarchive"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

const (
	// DefaultLimit is the time that each machine gets.
	DefaultLimit = time.Minute
	guestsAtOnce = 16
	hostsAtOnce  = 64
)

// Network connects to the hosts of a site.
type Network interface {
	// Conn returns the shared connection to a host.
	Conn(ctx context.Context, host string) (transport.Conn, error)
	// Open makes another connection, which the caller closes.
	Open(ctx context.Context, h inventory.Host) (transport.Conn, error)
}

// Request says which machines to read.
type Request struct {
	Site *inventory.Site
	// Clusters are read with their guests. Hosts are no nodes.
	Clusters []*inventory.Cluster
	Hosts    []inventory.Host
	// Limit is the time that each machine gets.
	Limit time.Duration
}

type reader struct {
	Request
	net Network
	// guestSlots limits the guests that are being read, over all clusters.
	guestSlots chan struct{}
}

// Read returns a row for each machine, in the order of the request. A machine that cannot be read is Unknown.
func Read(ctx context.Context, net Network, request Request) []Machine {
	r := reader{Request: request, net: net, guestSlots: make(chan struct{}, guestsAtOnce)}
	var hosts []Machine
	var wg sync.WaitGroup
	wg.Go(func() {
		hosts = wait.All(r.Hosts, hostsAtOnce, func(h inventory.Host) Machine { return r.readHost(ctx, h.Name) })
	})
	clusters := wait.All(r.Clusters, len(r.Clusters), func(c *inventory.Cluster) []Machine { return r.readCluster(ctx, c) })
	wg.Wait()
	return append(slices.Concat(clusters...), hosts...)
}

// limited starts the time limit of one machine.
func (r reader) limited(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, r.Limit)
}

// explain gives the reason for an error that has occurred under the limited context.
func (r reader) explain(ctx context.Context, err error) string {
	if deadline, isLimited := ctx.Deadline(); isLimited && !time.Now().Before(deadline) {
		return fmt.Sprintf("no response within %s", humanize.Span(r.Limit))
	}
	if failed, ok := errors.AsType[*transport.UnreachableError](err); ok {
		return firstLine(fmt.Sprintf("unreachable: %s: %s", failed.Phase, failed.Cause))
	}
	return firstLine(err.Error())
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}

// node is a node of the site, as it was read.
type node struct {
	row Machine
	// hostname is the node's name in its cluster; "" if the node does not answer.
	hostname string
}

func (r reader) readNode(ctx context.Context, name string) node {
	ctx, cancel := r.limited(ctx)
	defer cancel()
	found := health.ReadUpdates(ctx, name, r.net.Conn)
	m := Machine{Kind: Node, Name: name, Updates: found.Updates, Unfinished: found.Unfinished}
	if found.Reboot != nil {
		m.Reboot = &Reboot{Due: found.Reboot.Due, Reasons: packages.Texts(found.Reboot.Reasons)}
	}
	if found.Err != nil {
		m.Reason = r.explain(ctx, found.Err)
	}
	if found.Hostname != "" {
		m.Patched = r.readLastUpgrade(ctx, name)
	}
	return node{m.judged(), found.Hostname}
}

// readLastUpgrade returns when the module upgrade last changed a node. It is zero if that is unknown, which leaves the
// node's state as it is.
func (r reader) readLastUpgrade(ctx context.Context, name string) time.Time {
	conn, err := r.net.Conn(ctx, name)
	if err != nil {
		return time.Time{}
	}
	result, err := conn.Run(ctx, pkgarchive.Probe())
	if err != nil {
		return time.Time{}
	}
	archive, _ := pkgarchive.Read(result) // An unreadable archive has no records.
	return archive.LastPatched()
}
