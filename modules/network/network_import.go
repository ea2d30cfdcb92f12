package network

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/interfaces"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/zclconf/go-cty/cty"
)

// Existing implements object.Source: one task for the node. Lines that no argument stands for are noted.
func (networkModule) Existing(ctx context.Context, node string, conn transport.Conn) ([]object.Declared, error) {
	n, err := readNetwork(ctx, conn)
	if err != nil {
		return nil, err
	}
	task := object.Declared{Name: "network_" + node}
	var declared []interfaces.Declared
	var hooked, left []string
	for _, i := range interfaces.Read(n.file) {
		if i.Name == "lo" || i.Kind == interfaces.NIC && len(i.Addresses)+len(i.Hooks) == 0 && (i.MTU == 0 || !i.Auto) {
			continue
		}
		args, block := importInterface(i)
		if block == nil || n.definedIn(i.Name) != "" || !declares(n.file, block) {
			task.Notes = append(task.Notes, fmt.Sprintf("not imported: the interface %s of %s", i.Name, node))
			left = append(left, i.Name)
			continue
		}
		declared = append(declared, declaredBy([]declarer{block})...)
		task.Add(interfaceID(node, i.Name), string(i.Kind)+": "+object.Describe(args))
		if i.Name == "vmbr0" { // the installer makes it
			task.Stock = []string{interfaceID(node, i.Name)}
		}
		task.Args = append(task.Args, object.Arg{Name: string(i.Kind), Block: &object.Block{Labels: []string{i.Name}, Args: args}})
		if len(i.Hooks) > 0 {
			hooked = append(hooked, "lasting:"+i.Name)
		}
	}
	if len(hooked) > 0 { // they have not cut this node off, and a node that is built from the site needs them
		task.Args = slices.Insert(task.Args, 0, object.Arg{Name: "allow", Value: object.Texts(hooked)})
	}
	for _, what := range n.file.Beyond(declared, left) {
		task.Notes = append(task.Notes, fmt.Sprintf("not imported from %s on %s: %s", interfaces.Path, node, what))
	}
	for _, s := range n.sourced {
		if names := s.Names(); len(names) > 0 {
			task.Notes = append(task.Notes, fmt.Sprintf("not imported from %s on %s: %s", s.path, node, strings.Join(names, ", ")))
		}
	}
	return []object.Declared{task}, nil
}

// declares reports whether a block is valid and leaves the file as it is.
func declares(file *interfaces.File, block declarer) bool {
	d, err := block.declared()
	if err != nil || d.Validate() != nil {
		return false
	}
	merged, err := file.Merge([]interfaces.Declared{d})
	return err == nil && merged.String() == file.String()
}

// arguments collects what is set.
type arguments []object.Arg

func (a *arguments) add(name string, v cty.Value) { *a = append(*a, object.Arg{Name: name, Value: v}) }

func (a *arguments) text(name, value string) string {
	if value != "" {
		a.add(name, cty.StringVal(value))
	}
	return value
}

func (a *arguments) optional(name, value string) *string {
	if a.text(name, value) == "" {
		return nil
	}
	return &value
}

func (a *arguments) number(name string, value int) int {
	if value != 0 {
		a.add(name, cty.NumberIntVal(int64(value)))
	}
	return value
}

func (a *arguments) list(name string, values []string) []string {
	a.add(name, object.Texts(values))
	return values
}

// options writes the hooks, and the peer without which a gateway is out of reach.
func (a *arguments) options(i interfaces.Interface) map[string]config.Repeated {
	options, written := map[string]config.Repeated{}, map[string]cty.Value{}
	for key, commands := range i.Hooks {
		options[key], written[key] = config.Repeat(commands...), object.Texts(commands)
	}
	if peer := i.Options["pointopoint"]; peer != "" {
		options["pointopoint"], written["pointopoint"] = config.Repeated(peer), cty.StringVal(peer)
	}
	if len(written) > 0 {
		a.add("options", cty.ObjectVal(written))
	}
	return options
}

// importInterface gives the arguments of an interface, and the block that they mean; nil if there is no block of its kind.
func importInterface(i interfaces.Interface) (a arguments, block declarer) {
	switch i.Kind {
	case interfaces.Bridge:
		b := bridgeBlock{Ports: new(a.list("ports", i.Ports))}
		if i.Options["bridge-vlan-aware"] == "yes" {
			a.add("vlan_aware", cty.True)
			b.VLANAware = new(true)
			if vids := i.Options["bridge-vids"]; vids != "" {
				b.VLANs = a.list("vlans", strings.Fields(vids))
			}
		}
		b.Block = a.common(i)
		block = b
	case interfaces.Bond:
		block = a.bond(i)
	case interfaces.VLAN:
		b := vlanBlock{}
		if !strings.Contains(i.Name, ".") {
			b.Parent, b.Tag = a.text("parent", i.Parent), a.number("tag", i.Tag)
		}
		b.Block = a.common(i)
		block = b
	case interfaces.NIC:
		block = nicBlock{a.common(i)}
	case interfaces.Other:
	}
	if i.MTU != 0 && (i.MTU < 1280 || i.MTU > 65520) {
		return nil, nil
	}
	return a, block
}

func (a *arguments) bond(i interfaces.Interface) bondBlock {
	b := bondBlock{Members: a.list("members", i.Ports)}
	if mode := i.Options["bond-mode"]; slices.Contains(interfaces.BondModes, mode) {
		b.Mode = a.text("mode", strings.Replace(mode, "802.3ad", "lacp", 1))
	}
	policy := i.Options["bond-xmit-hash-policy"]
	if (b.Mode == "lacp" || b.Mode == "balance-xor") && slices.Contains([]string{"layer2", "layer2+3", "layer3+4"}, policy) {
		b.HashPolicy = a.text("hash_policy", policy)
	}
	if b.Mode == "active-backup" {
		b.Primary = a.text("primary", i.Options["bond-primary"])
	}
	b.Block = a.common(i)
	return b
}

func (a *arguments) common(i interfaces.Interface) Block {
	b := Block{Name: i.Name}
	b.Address, b.Gateway = a.family(i, "")
	b.Address6, b.Gateway6 = a.family(i, "6")
	b.MTU = a.number("mtu", i.MTU)
	if len(i.Comments) == 1 {
		b.Comment = a.optional("comment", i.Comments[0])
	}
	b.Options = a.options(i)
	return b
}

func (a *arguments) family(i interfaces.Interface, suffix string) (address, gateway *string) {
	is := func(addr netip.Addr) bool { return addr.Is4() == (suffix == "") }
	if prefix, ok := lists.Find(i.Addresses, func(p netip.Prefix) bool { return is(p.Addr()) }); ok {
		address = a.optional("address"+suffix, prefix.String())
	}
	if router, ok := lists.Find(i.Gateways, is); ok {
		gateway = a.optional("gateway"+suffix, router.String())
	}
	return address, gateway
}
