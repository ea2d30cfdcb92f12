package labsite

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/bmc"
	"github.com/pxrun/pxrun/lab/disk"
	"github.com/zclconf/go-cty/cty"
)

// labSpec makes the lab of an inventory: nodes of clusters are fresh Proxmox VE nodes, other hosts are plain Debian.
func labSpec(site *inventory.Site, release string, speed float64, seed uint64) lab.Spec {
	spec := lab.Spec{Speed: speed, Seed: seed}
	for i, h := range site.Hosts {
		one := lab.HostSpec{Name: h.Name, Address: labAddress(site, i)}
		if h.Guest != nil {
			one.Guest = h.Guest.ID
		}
		if h.Node != nil {
			one.PVE = release
			for _, l := range h.Node.Links {
				one.Links = append(one.Links, l.Address.String())
			}
			one.Links = append(one.Links, labAddresses(site, h)...)
			one.Disks = labDisks(h.Node.OSDs)
			one.BMC = labController(h)
		}
		_, one.Keys = identities(h.SSH)
		if user := h.SSH.User; user != "" && user != "root" {
			account := lab.UserSpec{Name: user, Sudo: "none", Password: h.SSH.Become.Password.Reveal()}
			switch {
			case h.SSH.Become.Method == "":
			case account.Password == "":
				account.Sudo = "nopasswd"
			default:
				account.Sudo = "password"
			}
			one.Users = []lab.UserSpec{account}
		}
		spec.Hosts = append(spec.Hosts, one)
	}
	return spec
}

// labAddresses are the host's further addresses, such as those in the networks of storage: every variable of the host that is
// an address which nobody else names. One that several hosts name is a gateway, a resolver or the like.
func labAddresses(site *inventory.Site, h inventory.Host) []string {
	named := func(addr string) (times int) {
		for _, other := range site.Hosts {
			if a, err := netip.ParseAddr(other.Address); err == nil && a.Unmap().String() == addr {
				times++
			}
			if other.Node != nil && slices.ContainsFunc(other.Node.Links, func(l inventory.Link) bool { return l.Address.String() == addr }) {
				times++
			}
			for name := range other.Vars {
				if a, ok := addressVar(other, name); ok && a == addr {
					times++
				}
			}
		}
		return times
	}
	var out []string
	for _, name := range slices.Sorted(maps.Keys(h.Vars)) {
		if a, ok := addressVar(h, name); ok && name != controllerVar && named(a) == 1 {
			out = append(out, a)
		}
	}
	return out
}

// controllerVar is the variable of a host in which the address of its management controller stands.
const controllerVar = "bmc"

// labController gives a host whose management controller the inventory knows one that lets anybody in.
func labController(h inventory.Host) *bmc.Spec {
	if h.Node.BMC != nil {
		return &bmc.Spec{Address: h.Node.BMC.Address.String()}
	}
	if a, ok := addressVar(h, controllerVar); ok {
		return &bmc.Spec{Address: a}
	}
	return nil
}

// addressVar is a variable of a host that is an address.
func addressVar(h inventory.Host, name string) (string, bool) {
	v, there := h.Vars[name]
	if !there {
		return "", false
	}
	v, _ = v.Unmark()
	if v.IsNull() || !v.IsKnown() || v.Type() != cty.String {
		return "", false
	}
	a, err := netip.ParseAddr(v.AsString())
	return a.Unmap().String(), err == nil
}

// labDisks are free disks for the OSDs of a node and for their databases, each once.
func labDisks(osds []inventory.OSD) []disk.Spec {
	var out []disk.Spec
	seen := map[string]bool{}
	for _, o := range osds {
		for _, path := range []string{o.Device, o.DBDevice, o.WALDevice} {
			if path == "" || seen[path] {
				continue
			}
			seen[path] = true
			one := diskAt(path)
			one.Rotational = o.Class == "hdd" && path == o.Device
			out = append(out, one)
		}
	}
	return out
}

// labAddress is the lab address of the site's host i. A host that the inventory knows by a DNS name, or by the address of an
// earlier host (a router forwards a port to each), gets one of the range for benchmarks, which no real network uses.
func labAddress(site *inventory.Site, i int) string {
	if moves(site.Hosts[i]) {
		return site.Hosts[i].PreviousAddress
	}
	address := site.Hosts[i].Address
	taken := false
	for j := 0; j < i && !taken; j++ {
		taken = site.Hosts[j].Address == address
	}
	if a, err := netip.ParseAddr(address); err == nil && !taken {
		return a.Unmap().String()
	}
	return madeUpAddress(i)
}

func madeUpAddress(number int) string { return fmt.Sprintf("198.18.%d.%d", number/250, 1+number%250) }

func madeUp(address string) bool { return strings.HasPrefix(address, "198.18.") }

// moves reports whether a host goes from one IP address to another. It starts at the first, and is found only where it is.
func moves(h inventory.Host) bool {
	_, from := netip.ParseAddr(h.PreviousAddress)
	_, to := netip.ParseAddr(h.Address)
	return from == nil && to == nil
}

// HostNames are the names of the machines of a lab, for messages.
func HostNames(spec lab.Spec) string {
	return strings.Join(lists.Map(spec.Hosts, func(h lab.HostSpec) string { return h.Name }), ", ")
}
