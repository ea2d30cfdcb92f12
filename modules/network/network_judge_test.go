package network

import (
	"net/netip"
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/testkit"
)

func TestWhichAddressesMustStay(t *testing.T) {
	const cephConf = "[global]\nmon_host = 10.0.3.1\npublic_network = 10.0.3.0/24\ncluster_network = 10.0.4.0/24\n"
	own := pve.ConfNode{Name: "pve1", Links: map[int]string{0: "10.0.1.1", 1: "10.0.2.1"}}
	for _, c := range []struct{ lost, allow, unread, want string }{
		{lost: "10.0.9.1"},
		{lost: "10.0.9.1", unread: "localconf", want: "corosync.conf cannot be read"},
		{lost: "10.0.2.1", want: "corosync uses it for link 1"},
		{lost: "10.0.3.1", allow: "ceph:10.0.3.1", want: "a Ceph monitor uses it"},
		{lost: "10.0.4.1", want: "it is in a Ceph network"},
		{lost: "10.0.4.1", allow: "ceph:10.0.4.1"},
		{lost: "192.0.2.11", want: "pxrun uses it to log in"},
	} {
		w := &rewiring{nodeNetwork: &nodeNetwork{}, t: testkit.NewTarget(t, "pve1", nil)}
		w.args.Allow = []string{c.allow}
		w.ceph = frame.Answer{Text: []byte(cephConf)}
		w.state = pve.NodeState{
			Hostname:  "pve1",
			LocalConf: &pve.CorosyncConf{Nodes: []pve.ConfNode{own}},
			Unread:    map[string]string{c.unread: "damaged"},
		}
		lost := netip.MustParseAddr(c.lost)
		w.judgeCorosync(lost)
		w.judgeCeph(lost)
		w.followLogin(lost)
		testkit.Refused(t, w.refusals, c.want)
	}
}
