package labsite

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/interfaces"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/hardware"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/runbooks"
)

// device is a block of a network task.
type device struct {
	Name, Ensure, Parent string
	Address, Address6    *string
	Gateway, Gateway6    string
	Ports, Members       []string
	Tag, MTU             int
}

// addNICs gives the nodes the NICs that network tasks name, cabled as the tasks expect: a NIC carries the networks of the
// addresses above it. Fresh nodes lack the further addresses that the tasks give them. Nodes in service get them from the
// wirings that it returns, or else on vmbr1, vmbr2 and so on.
func addNICs(spec *lab.Spec, doc *runbooks.Document, fresh bool) (wirings []wiring) {
	type blocks struct{ NICs, Bonds, Bridges, VLANs []device }
	for _, task := range onNodes[blocks](doc, "network") {
		b := task.args
		for i, bridge := range b.Bridges {
			if bridge.Ports == nil && bridge.Name != "vmbr0" {
				b.Bridges[i].Ports = []string{} // not a NIC, whatever its name
			}
		}
		h, all := &spec.Hosts[task.host], slices.Concat(b.NICs, b.Bonds, b.Bridges, b.VLANs)
		declarer, ok := task.all.(interface{ Declared() []interfaces.Declared })
		early := ok && !fresh && ownsLinks(*h, all)
		if early {
			wirings = append(wirings, wiring{h.Name, declarer.Declared()})
		}
		cable(spec, h, slices.DeleteFunc(all, func(d device) bool { return d.Ensure == "absent" }), fresh || early)
	}
	return wirings
}

// assumeNoBridge rewires the nodes that were not made by the installer, going by their first network task.
func assumeNoBridge(spec *lab.Spec, doc *runbooks.Document) (wirings []wiring) {
	seen := map[int]bool{}
	for _, task := range onNodes[struct{}](doc, "network") {
		declarer, ok := task.all.(interface{ Declared() []interfaces.Declared })
		node := doc.Site.Hosts[task.host]
		if ok && !seen[task.host] && node.PreviousAddress == "" && node.Node.Lab.Has == nil {
			if start := withoutBridge(machineOf(spec, node.Name).Address, declarer.Declared()); start != nil {
				wirings = append(wirings, wiring{node.Name, start})
				spec.Assumed = append(spec.Assumed, "address on "+start[0].Name)
			}
		}
		seen[task.host] = true
	}
	return wirings
}

// withoutBridge is how a node starts if its first network task takes for granted that the login address is on a NIC, as
// on a hoster's Debian. It is nil if the task fits the installer's vmbr0.
func withoutBridge(login string, declared []interfaces.Declared) []interfaces.Declared {
	bridge := lists.First(declared, func(d interfaces.Declared) bool { return d.Name == "vmbr0" })
	own, err := netip.ParsePrefix(login + "/24")
	if a := bridge.V4.Address; err != nil || bridge.Absent || bridge.V4.Gateway != nil || a != nil && !a.IsValid() {
		return nil
	}
	holders := slices.DeleteFunc(slices.Clone(declared), func(d interfaces.Declared) bool {
		return d.V4.Address == nil || d.V4.Address.Addr() != own.Addr()
	})
	nic := interfaces.Declared{Name: "nic0", Kind: interfaces.NIC, V4: interfaces.Family{Address: &own}}
	if holder, ok := lists.Find(holders, func(d interfaces.Declared) bool { return d.Kind == interfaces.NIC }); ok {
		nic.Name, nic.V4 = holder.Name, holder.V4
	} else if len(holders) > 0 || bridge.V4.Address == nil || bridge.Ports == nil || len(*bridge.Ports) > 0 {
		return nil
	}
	none := interfaces.Family{Address: &netip.Prefix{}, Gateway: &netip.Addr{}}
	return []interfaces.Declared{nic, {Name: "vmbr0", Kind: interfaces.Bridge, V4: none, Ports: &[]string{}}}
}

// ownsLinks reports whether a task has a further address of a host elsewhere than on the lab's own bridge for it. A task
// that names that bridge moves the address, and needs it there.
func ownsLinks(h lab.HostSpec, devices []device) bool {
	further := lists.Without(h.Links, h.Address)
	for i, link := range further {
		has := func(d device) bool {
			return slices.ContainsFunc(d.addresses(h.Address), func(p netip.Prefix) bool { return p.Addr().String() == link })
		}
		named := func(d device) bool { return d.Name == fmt.Sprint("vmbr", i+1) }
		if slices.ContainsFunc(devices, has) && !slices.ContainsFunc(devices, named) {
			return true
		}
	}
	return false
}

// wiring is a network task that a node in service has behind it.
type wiring struct {
	node     string
	declared []interfaces.Declared
}

func (w wiring) apply(ctx context.Context, made *lab.Lab) error {
	m := made.Machine(w.node)
	text, err := m.FS.ReadFile(interfaces.Path)
	if err != nil {
		return err
	}
	file, err := interfaces.Parse(string(text))
	if err == nil {
		file, err = file.Merge(w.declared)
	}
	if err == nil {
		err = m.FS.WriteFile(interfaces.Path, []byte(file.String()), 0o644)
	}
	if err != nil {
		return err
	}
	var out strings.Builder
	reload := machine.Proc{Argv: []string{"/usr/sbin/ifreload", "-a"}, Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out}
	if m.Exec(ctx, reload) != 0 {
		return fmt.Errorf("ifreload: %s", strings.TrimSpace(out.String()))
	}
	return nil
}

func cable(spec *lab.Spec, h *lab.HostSpec, devices []device, fresh bool) {
	const usualMTU = 1500
	for _, d := range devices {
		addresses := d.addresses(h.Address)
		descend(devices, d.Name, 0, 0, func(nic string, tag int) {
			at := slices.IndexFunc(h.NICs, func(n hardware.NIC) bool { return n.Name == nic })
			if at < 0 {
				at, h.NICs = len(h.NICs), append(h.NICs, hardware.NIC{Name: nic, Networks: map[int][]netip.Prefix{}})
			}
			for _, a := range addresses {
				h.NICs[at].Networks[tag] = lists.AppendNew(h.NICs[at].Networks[tag], a.Masked())
			}
		})
		for _, a := range addresses {
			h.Links = slices.DeleteFunc(h.Links, func(link string) bool { return fresh && link == a.Addr().String() })
		}
		if d.MTU > cmp.Or(spec.MTU, usualMTU) { // the switches carry it, while the hosts start as installed
			spec.MTU = d.MTU
			for i := range spec.Hosts {
				spec.Hosts[i].MTU = usualMTU
			}
		}
	}
}

// addresses are those that a device will have. The installer's bridge keeps the login address unless it is given another.
func (d device) addresses(login string) (all []netip.Prefix) {
	if d.Name == "vmbr0" && d.Address == nil {
		d.Address = new(login + "/24")
	}
	for _, text := range []*string{d.Address, d.Address6} {
		if p, err := netip.ParsePrefix(*cmp.Or(text, new(string))); err == nil {
			all = append(all, p)
		}
	}
	return all
}

var virtual = lazy.Compile(`^(vmbr|bond|vlan)\d+$`)

// descend finds the NICs below an interface, and the tag with which its frames arrive there.
func descend(devices []device, name string, tag, depth int, found func(nic string, tag int)) {
	const deepest = 8 // a task may declare a loop
	d := lists.First(devices, func(d device) bool { return d.Name == name })
	lower := slices.Concat(d.Ports, d.Members)
	switch parent, number, dotted := strings.Cut(name, "."); {
	case dotted || d.Parent != "":
		named, _ := strconv.Atoi(cmp.Or(number, strings.TrimPrefix(name, "vlan")))
		lower, tag = []string{cmp.Or(d.Parent, parent)}, cmp.Or(d.Tag, named)
	case d.Ports != nil || d.Members != nil:
	case name == "vmbr0":
		lower = []string{"nic0"}
	case !virtual.MatchString(name):
		found(name, tag)
	}
	for _, next := range lower {
		if depth < deepest {
			descend(devices, next, tag, depth+1, found)
		}
	}
}
