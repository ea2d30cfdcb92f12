package members

import (
	"context"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Prefetched sends reads in one round trip, and returns a connection that answers each of them once without a further
// one. It serves reads that cannot be announced as probes, because their node is chosen while planning.
func Prefetched(ctx context.Context, conn transport.Conn, reads []transport.Command) transport.Conn {
	if len(reads) < 2 {
		return conn
	}
	fetched := transport.NewPrefetch(conn)
	_ = fetched.Prefetch(ctx, reads) // a read that fails here is repeated, and reported then
	return fetched
}
