package login

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/pxrun/pxrun/modules/internal/flows"
	"github.com/stretchr/testify/assert"
)

func TestWhichEditsOfTheFirewallLoseALogin(t *testing.T) {
	const (
		closed = "[OPTIONS]\nenable: 1\n[RULES]\n"
		open   = closed + "IN ACCEPT -source 198.51.100.7\n"
		links  = `[{"ifname":"eth0","addr_info":[{"family":"inet","local":"192.0.2.1%d","prefixlen":24}]}]`
	)
	cluster := []canned.Fact{canned.Read("login", "198.51.100.7 50000 192.0.2.11 22")}
	for id := 1; id <= 3; id++ {
		cluster = append(cluster, canned.Read(fmt.Sprint("addr@pve", id), fmt.Sprintf(links, id)))
	}
	for name, c := range map[string]struct{ text, lost, why string }{
		"switched off":    {"[OPTIONS]\nenable: 0\n", "", ""},
		"pxrun is let in": {open + "IN ACCEPT -source 192.0.2.0/24\n", "", ""},
		"only the nodes":  {closed + "IN ACCEPT -source 192.0.2.0/24\n", OfPxrun, "198.51.100.7"},
		"only pxrun":      {open + "IN DROP\n", OfNodes, "the firewall would block traffic that the nodes need"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			target := canned.New(t, cluster...).Target.Target
			target.Conns["pve1"] = clusterNode{Conn: target.Conns["pve1"], own: n}
			n.target = target
			_, err := n.write(flows.ClusterFile, c.text)
			testkit.Refused(t, err, c.why)
			_, err = n.write(flows.ClusterFile, c.text, strings.Fields(c.lost)...)
			assert.NoError(t, err, "with the override")
		})
	}
}

// clusterNode is a node of a canned cluster that answers the guard's own reads too.
type clusterNode struct {
	transport.Conn
	own *node
}

func (n clusterNode) Run(ctx context.Context, c transport.Command) (transport.Result, error) {
	if c.Script == Probe().Script || c.Script == (&Guard{user: root}).factsProbe().Script {
		return n.own.Run(ctx, c)
	}
	return n.Conn.Run(ctx, c)
}
