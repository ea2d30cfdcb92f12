package upgrade

import (
	"context"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// A "server" is a guest that the cluster itself needs, such as a VM that exports an NFS storage. It must start before the
// guests that use it. This file finds the servers while the cluster state (type world) is read:
//
//  1. Each node reports a "location" for each service that it uses: the IP address, and the MAC address from the node's
//     neighbour (ARP) table. A serverLocator collects these answers.
//  2. findServers matches the locations with the running guests.
//  3. A stopped server cannot be found in that way, so addRecordedServers adds those that drains have recorded.

// serverLocator collects the locations from all nodes, which answer in parallel.
type serverLocator struct {
	t  module.Target
	mu sync.Mutex

	locations   []infra.Location
	coverage    infra.Coverage // how completely each node has answered
	anyAnswered bool
	lastErr     error
	unread      unparsedByNode // output that was not understood
}

// connect returns a connection for reading a node's state. To save a round trip, the connection adds the query for the
// locations to that read, and passes the answer to l.add.
func (l *serverLocator) connect(ctx context.Context, node string) (transport.Conn, error) {
	conn, err := l.t.Conn(ctx, node)
	return gates.LocatingConn{Conn: conn, Node: node, Found: l.add}, err
}

func (l *serverLocator) add(node string, found []infra.Location, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.locations = append(l.locations, found...)
	l.anyAnswered = l.anyAnswered || err == nil
	l.lastErr = err
	l.coverage[node] = gates.LocatorAnswer(l.t, err)
	l.unread.add(node, forms.EssentialUnreadIn(err))
}

// findServers sets w.servers from the collected locations, and notes the answers that are missing or were not understood.
func (w *world) findServers(l *serverLocator) {
	w.unreadQueries = l.unread
	if failedEverywhere := !l.anyAnswered && l.lastErr != nil; failedEverywhere {
		w.Unread["the neighbour tables"] = l.lastErr.Error() // Unread lists the missing information
	}
	w.servers.Coverage = l.coverage
	w.servers.Roles = gates.ServerRoles(l.t, w.Site, l.locations)        // what each guest provides
	w.servers.Exports = infra.FindExports(w.Site, l.locations)           // what the nodes themselves provide
	w.servers.ManualLogins = infra.FindManualLogins(w.Site, l.locations) // remote disks that a boot does not reconnect
	w.addRecordedServers()                                               // without records, this only sets the start order
}

// addRecordedServers adds the servers that the drain records list. It then changes the start order of the guests in
// w.Site, so that every server precedes its clients.
func (w *world) addRecordedServers(records ...*ledger) {
	updated := drainrecord.OrderServers(w.Site, w.servers.Roles, records...)
	// OrderServers was only given the roles, so the other findings are copied.
	updated.Coverage = w.servers.Coverage
	updated.Exports = w.servers.Exports
	updated.ManualLogins = w.servers.ManualLogins
	w.servers = updated
}
