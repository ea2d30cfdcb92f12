package health

import (
	"context"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// ReadWith is Read with further reads of each host, in the same round trip.
func ReadWith(ctx context.Context, hosts []string, connect Connector, more func(host string) []frame.Read) Snapshot {
	return readAll(ctx, hosts, connect, func(host string, shared bool) transport.Command {
		return probeWith(shared, more(host)...)
	})
}

// Answers has the answers to the further reads.
func (n Node) Answers() frame.Answers { return n.answers }
