package canned

import (
	"context"
	"fmt"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/inventory"
)

// Target is a testkit.Target on a canned cluster. Its task is named "web".
type Target struct {
	*testkit.Target
	cluster *Cluster
}

func newTarget(c *Cluster) *Target {
	cluster := &inventory.Cluster{Name: "lab", Nodes: c.members}
	site := &inventory.Site{Clusters: []*inventory.Cluster{cluster}}
	conns := map[string]transport.Conn{}
	for _, node := range c.members {
		host := inventory.Host{Name: node, Address: addressOf(node), Cluster: "lab", Node: &inventory.Node{Votes: 1}}
		site.Hosts = append(site.Hosts, host)
		conns[node] = conn{c, node}
	}
	return &Target{
		Target: &testkit.Target{
			TB: c.tb, Of: site.Hosts[0], All: site.Hosts, Whole: site, In: cluster, Conns: conns, Named: "web",
			Situated: module.Situation{Step: "web"}, Declared: map[string]any{}, Cache: &sync.Map{}, // every write clears it
			OnConfirm: func(question string) error { return fmt.Errorf("rejected: %s", question) },
		},
		cluster: c,
	}
}

// Conn fails for a silent node.
func (t *Target) Conn(ctx context.Context, host string) (transport.Conn, error) {
	t.cluster.mu.Lock()
	defer t.cluster.mu.Unlock()
	if t.cluster.silent[host] {
		return nil, fmt.Errorf("%s: no route to host", host)
	}
	return t.Target.Conn(ctx, host)
}

// WaitFor looks a few times, however long the wait is: no answer changes with time.
func (t *Target) WaitFor(ctx context.Context, c module.Condition) error {
	c.Every = c.Timeout / 2
	return t.Target.WaitFor(ctx, c)
}
