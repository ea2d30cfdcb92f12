package labsite

import (
	"cmp"
	"encoding/json"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/hardware"
	"github.com/pxrun/pxrun/runbooks"
)

// device is a block of a network task.
type device struct {
	Name, Ensure, Parent string
	Address, Address6    *string
	Ports, Members       []string
	Tag, MTU             int
}

// addNICs gives the nodes the NICs that network tasks name, cabled as the tasks expect: a NIC carries the networks of the
// addresses above it. Fresh nodes lack the further addresses that the tasks give them.
func addNICs(spec *lab.Spec, doc *runbooks.Document, fresh bool) {
	for _, name := range doc.RunbookNames() {
		rb, problems := doc.Runbook(name)
		if problems.HasErrors() {
			continue
		}
		for _, task := range tasksOf("network", rb.Steps) {
			for i := range doc.Site.Hosts {
				if devices := devicesOf(task, &doc.Site.Hosts[i], rb.Cluster); len(devices) > 0 {
					cable(spec, &spec.Hosts[i], devices, fresh)
				}
			}
		}
	}
}

// devicesOf lists what a task declares for a host, as far as that is known without a run.
func devicesOf(task *engine.Task, h *inventory.Host, cluster *inventory.Cluster) (all []device) {
	var hosts []string
	if task.Hosts != nil {
		hosts, _, _ = task.Hosts(engine.Scope{}) // what is not known counts as the whole cluster
	}
	if hosts == nil && cluster != nil {
		hosts = cluster.Nodes
	}
	if h.Node == nil || hosts != nil && !slices.Contains(hosts, h.Name) {
		return nil
	}
	for _, scope := range scopesOf(task) {
		scope.Host = h
		args, unknown, problems := task.Args(scope)
		if problems.HasErrors() || unknown != nil {
			continue
		}
		var blocks struct{ NICs, Bonds, Bridges, VLANs []device }
		if text, err := json.Marshal(args); err == nil && json.Unmarshal(text, &blocks) == nil {
			for i, bridge := range blocks.Bridges {
				if bridge.Ports == nil && bridge.Name != "vmbr0" {
					blocks.Bridges[i].Ports = []string{} // not a NIC, whatever its name
				}
			}
			all = slices.Concat(all, blocks.NICs, blocks.Bonds, blocks.Bridges, blocks.VLANs)
		}
	}
	return slices.DeleteFunc(all, func(d device) bool { return d.Ensure == "absent" })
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
				h.NICs[at].Networks[tag] = append(h.NICs[at].Networks[tag], a.Masked())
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

var virtual = regexp.MustCompile(`^(vmbr|bond|vlan)\d+$`)

// descend finds the NICs below an interface, and the tag with which its frames arrive there.
func descend(devices []device, name string, tag, depth int, found func(nic string, tag int)) {
	const deepest = 8 // a task may declare a loop
	var d device
	if at := slices.IndexFunc(devices, func(d device) bool { return d.Name == name }); at >= 0 {
		d = devices[at]
	}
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
