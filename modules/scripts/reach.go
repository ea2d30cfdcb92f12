package scripts

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lua"
)

// Reach is what a script may reach that belongs to no task: every host of a site, and a cluster of it unless that is nil. Whether
// it may change anything is the connections' affair. It waits with sleep.
func Reach(
	site *inventory.Site, of *inventory.Cluster, connect func(ctx context.Context, host string) (transport.Conn, error),
	sleep func(context.Context, time.Duration) error,
) lua.Environment {
	env := lua.Environment{Sleep: sleep, Variable: variablesOf(site)}
	for _, h := range site.Hosts {
		env.Hosts = append(env.Hosts, host(h, connect))
	}
	if of != nil {
		env.Cluster = &cluster{wanted: of, site: site, connect: connect, live: true, hosts: env.Hosts, perform: ungated(direct{connect, sleep})}
	}
	return env
}
