package health

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// unrelatedToIncidents names the reads from which no incident and no cause of an incident follows. The search for
// incidents has its own reads of the journal and the task log.
var unrelatedToIncidents = []string{
	"fqdn", "resolve", "time", "keys", "hostkeys", "h_cert", "h_sshd", "h_watchdog", "h_journal", "h_tasks",
}

// ReadForIncidents is the part of Read that the search for incidents needs, with further reads of each host in the same
// round trip. The report of its snapshot is not a complete health check.
func ReadForIncidents(ctx context.Context, hosts []string, connect Connector, more func(host string) []frame.Read) Snapshot {
	return readAll(ctx, hosts, connect, func(host string, shared bool) transport.Command {
		unrelated := func(r frame.Read) bool { return slices.Contains(unrelatedToIncidents, r.Name) }
		return probeOf(slices.DeleteFunc(readsWith(shared, more(host)), unrelated))
	})
}

// Answers has the answers to the further reads.
func (n Node) Answers() frame.Answers { return n.answers }
