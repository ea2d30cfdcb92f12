package labsite

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/runbooks"
)

// cephNetworks gives the nodes addresses in the networks of ceph_init. A site that configures its own network, or that
// has an address there already, gets none: a missing address is then a mistake that the plan should show.
func (a *assumer) cephNetworks(doc *runbooks.Document) {
	for _, d := range a.tasks {
		if d.module == "network" || strings.HasPrefix(d.module, "sdn_fabric") {
			return
		}
	}
	for _, task := range onNodes[struct{ Network, ClusterNetwork netip.Prefix }](doc, "ceph_init") {
		if doc.Site.Hosts[task.host].Cluster == a.nodes[0].Cluster {
			a.addresses(task.args.Network.Masked())
			a.addresses(task.args.ClusterNetwork.Masked())
		}
	}
}

func (a *assumer) addresses(network netip.Prefix) {
	inside := func(text string) bool {
		address, err := netip.ParseAddr(text)
		return err == nil && network.Contains(address)
	}
	present := func(h lab.HostSpec) bool { return inside(h.Address) || slices.ContainsFunc(h.Links, inside) }
	if !network.IsValid() || slices.ContainsFunc(a.spec.Hosts, present) {
		return
	}
	address := network.Addr()
	for _, h := range a.on(a.nodes, "network", network.String()) {
		address = address.Next()
		h.Links = append(h.Links, address.String())
	}
}
