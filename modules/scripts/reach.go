package scripts

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lua"
)

// Reach is what a script may reach that belongs to no task: every host of a site, and a cluster of it unless that is nil. Whether
// it may change anything is the connections' affair. It waits with the last function in wait, or on the real clock.
func Reach(
	site *inventory.Site, of *inventory.Cluster, connect func(ctx context.Context, host string) (transport.Conn, error),
	wait ...func(context.Context, time.Duration) error,
) lua.Environment {
	sleep := realSleep
	if n := len(wait); n > 0 && wait[n-1] != nil {
		sleep = wait[n-1]
	}
	env := lua.Environment{Sleep: sleep}
	for _, h := range site.Hosts {
		env.Hosts = append(env.Hosts, host(h, connect))
	}
	if of != nil {
		env.Cluster = &cluster{wanted: of, site: site, connect: connect, live: true, hosts: env.Hosts, perform: inPlace(direct{connect, sleep})}
	}
	return env
}

func realSleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
