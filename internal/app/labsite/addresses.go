package labsite

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/runbooks"
)

// useDeclaredAddresses gives each node that is reached by a name or a forwarded port the address that the site declares for it.
func useDeclaredAddresses(spec *lab.Spec, doc *runbooks.Document) {
	devices := map[int][]device{}
	for _, task := range onNodes[struct{ NICs, Bonds, Bridges, VLANs []device }](doc, "network") {
		b := task.args
		devices[task.host] = slices.Concat(devices[task.host], b.NICs, b.Bonds, b.Bridges, b.VLANs)
	}
	for i, h := range doc.Site.Hosts {
		own := mainAddress(devices[i])
		taken := slices.ContainsFunc(spec.Hosts, func(other lab.HostSpec) bool { return other.Address == own })
		if own == "" || taken || moves(h) {
			continue
		}
		if m := &spec.Hosts[i]; m.Address != h.Address {
			m.Address = own
		} else if isForwarded(doc, h, devices[i]) {
			m.Address = own
			spec.Assumed = append(spec.Assumed, forwarding(h))
		}
	}
}

func forwarding(h inventory.Host) string { return "forwarding from " + h.Address + " to " + h.Name }

// isForwarded reports whether a node's address in the inventory belongs to a tunnel or a router. An address in one of
// the node's own networks does not: the site then locks pxrun out, which the lab must show.
func isForwarded(doc *runbooks.Document, h inventory.Host, devices []device) bool {
	address, _ := netip.ParseAddr(h.Address) // the lab has accepted it
	for _, d := range devices {
		if slices.ContainsFunc(d.addresses(h.Address), func(p netip.Prefix) bool { return p.Contains(address) }) {
			return false
		}
	}
	isLink := slices.Contains(linksOf(h, h.Address), h.Address)
	return address.IsLoopback() || !isLink && describesRunning(doc, h.Cluster)
}

// mainAddress is that of the device with the gateway, else that of vmbr0; "" if neither is declared.
func mainAddress(devices []device) (address string) {
	for _, d := range devices {
		all := d.addresses("")
		if len(all) == 0 || d.Ensure == "absent" {
			continue
		}
		if cmp.Or(d.Gateway, d.Gateway6) != "" {
			return all[0].Addr().String()
		}
		if d.Name == "vmbr0" {
			address = all[0].Addr().String()
		}
	}
	return address
}
