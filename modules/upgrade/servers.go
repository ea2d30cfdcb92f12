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

// A "server" is an infrastructure guest: one that the cluster itself needs, such as a VM that exports an NFS storage or
// runs the QDevice. This file finds the servers while the cluster state (type world) is read. Each node reports where
// the services that it uses are located, and findServers matches these locations with the guests.

// serverLocator collects from all nodes where the services that they use are located.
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

// findServers finds the running guests that the cluster depends on.
func (w *world) findServers(l *serverLocator) {
	w.unreadQueries = l.unread // read, but not understood
	if !l.anyAnswered && l.lastErr != nil {
		// Unread lists what could not be read at all. The locations come from the nodes' neighbour (ARP) tables.
		w.Unread["the neighbour tables"] = l.lastErr.Error()
	}
	w.servers.Coverage = l.coverage
	w.servers.Roles = gates.ServerRoles(l.t, w.Site, l.locations)        // what each guest provides
	w.servers.Exports = infra.FindExports(w.Site, l.locations)           // what the nodes themselves provide
	w.servers.ManualLogins = infra.FindManualLogins(w.Site, l.locations) // remote disks that a boot does not reconnect
	w.addRecordedServers()                                               // without records, this only sets the start order
}

// addRecordedServers adds the servers of drain records, which cannot be found while they are stopped, and sets the start order.
func (w *world) addRecordedServers(records ...*ledger) {
	before := w.servers // OrderServers returns a new value that knows only the guests' roles
	w.servers = drainrecord.OrderServers(w.Site, w.servers.Roles, records...)
	w.servers.Coverage = before.Coverage
	w.servers.Exports = before.Exports
	w.servers.ManualLogins = before.ManualLogins
}
