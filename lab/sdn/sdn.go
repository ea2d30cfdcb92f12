// Package sdn simulates the configuration of Proxmox VE's software-defined networks (libpve-network-perl 1.3.0): zones,
// VNets, subnets and controllers, which are pending until they are applied. A VNet is a bridge that leads nowhere.
package sdn

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

type options = map[string]pvetool.Option

var (
	flag, number = pvetool.Option{Kind: pvetool.Bool}, pvetool.Option{Kind: pvetool.Int}
	required     = pvetool.Option{Required: true}
)

const runningFile = "/etc/pve/sdn/.running-config"

// localFile is what an apply makes of it on each node.
const localFile = "/etc/network/interfaces.d/sdn"

// running is runningFile: the values of objects by kind and ID.
type running map[string]struct {
	IDs map[string]map[string]string `json:"ids"`
}

const noLearning = "bridge-disable-mac-learning"

func zone(own options) options {
	maps.Copy(own, options{"nodes": {}, "mtu": number, "ipam": {}, "dns": {}, "reversedns": {}, "dnszone": {}})
	return own
}

var collections = map[string]pvetool.Collection{
	"zones": {Path: "/cluster/sdn/zones", Key: "zone", KeyCheck: shortName, Types: map[string]options{
		"simple": zone(options{"dhcp": {}}), "vlan": zone(options{"bridge": required, noLearning: flag}),
		"vxlan": zone(options{"peers": required, "vxlan-port": number, "fabric": {}}),
		"evpn": zone(options{
			"controller": required, "vrf-vxlan": {Kind: pvetool.Int, Required: true}, "vxlan-port": number, "mac": {},
			"exitnodes": {}, "exitnodes-primary": {}, "exitnodes-local-routing": flag, "advertise-subnets": flag,
			"disable-arp-nd-suppression": flag, "rt-import": {}, noLearning: flag,
		}),
		"qinq": zone(options{"bridge": required, "tag": {Kind: pvetool.Int, Required: true}, "vlan-protocol": {}, noLearning: flag}),
	}},
	"vnets": {Path: "/cluster/sdn/vnets", Key: "vnet", KeyCheck: shortName, Check: checkVNet, Types: map[string]options{
		"vnet": {"zone": required, "tag": number, "alias": {}, "vlanaware": flag, "isolate-ports": flag},
	}},
	"subnets": {Path: "/cluster/sdn/vnets/{vnet}/subnets", Key: "subnet", Typed: true, Check: nameSubnet,
		KeyCheck: func(string) string { return "" }, Types: map[string]options{
			"subnet": {"vnet": {}, "gateway": {}, "snat": flag, "dnszoneprefix": {}, "dhcp-range": {Array: true}, "dhcp-dns-server": {}},
		}},
	"controllers": {Path: "/cluster/sdn/controllers", Key: "controller", Typed: true, Types: map[string]options{
		"evpn": {"asn": {Kind: pvetool.Int, Required: true}, "peers": {}, "fabric": {}},
		"isis": {"isis-domain": required, "isis-net": required, "isis-ifaces": required, "node": required, "loopback": {}},
		"bgp": {
			"asn": {Kind: pvetool.Int, Required: true}, "peers": required, "node": required, "ebgp": flag, "loopback": {},
			"ebgp-multihop": number, "bgp-multipath-as-path-relax": flag,
		},
	}},
}

func file(kind string) string { return "/etc/pve/sdn/" + kind + ".cfg" }

func shortName(id string) string {
	if len(id) > 8 {
		return "value may only be 8 characters long"
	}
	return ""
}

// Install adds the paths. onNode adds one below /nodes/{node}.
func Install(node *cluster.Node, onNode func(pvetool.Route)) {
	for kind, c := range collections {
		c.File, c.Delete, c.Digest, c.ShowDigest = file(kind), true, true, true
		c.Parameters = map[string]options{"list": {"pending": flag}, "create": {}}
		if node.Release().Major() >= 9 { // nobody takes the lock here, so any token passes
			c.Parameters["create"]["lock-token"] = pvetool.Option{}
			c.Parameters["set"], c.Parameters["delete"] = options{"lock-token": {}}, options{"lock-token": {}}
		}
		if kind == "vnets" {
			c.Parameters["create"]["type"] = pvetool.Option{Check: pvetool.OneOf("vnet")}
		}
		for _, route := range c.Routes(pvetool.ClusterFS{Locked: node.Locked, Replace: cluster.ReplaceFile}) {
			if route.Verb == "get" && route.Path == c.Path {
				route.Do = func(_ context.Context, r pvetool.Request) (any, error) { return list(r, kind, c.Key) }
			}
			node.API().Handle(route)
		}
	}
	node.API().Handle(pvetool.Route{Verb: "set", Path: "/cluster/sdn", Do: func(ctx context.Context, r pvetool.Request) (any, error) {
		if err := commit(r.Proc.View()); err != nil {
			return nil, err
		}
		upid, _ := node.Tasks().Run(ctx, r.Proc, &pvetool.Task{Kind: "reloadnetworkall"}, func(ctx context.Context, _ io.Writer) error {
			return makeBridges(ctx, node)
		})
		return upid, nil
	}})
	onNode(pvetool.Route{Verb: "get", Path: "/sdn/zones", Do: zoneStatus})
}

// makeBridges gives each node the VNets of its zones, and reloads its network.
func makeBridges(ctx context.Context, from *cluster.Node) error {
	ran, err := readRunning(from.Machine().FS.View)
	for _, name := range from.Members() {
		m, text := from.World().Node(name).Machine(), ""
		for _, id := range slices.Sorted(maps.Keys(ran["vnets"].IDs)) {
			vnet := ran["vnets"].IDs[id]
			if nodes := ran["zones"].IDs[vnet["zone"]]["nodes"]; nodes != "" && !slices.Contains(strings.Split(nodes, ","), name) {
				continue
			}
			text += fmt.Sprintf("auto %s\niface %[1]s\n\tbridge_ports none\n", id)
			if mtu := ran["zones"].IDs[vnet["zone"]]["mtu"]; mtu != "" {
				text += "\tmtu " + mtu + "\n"
			}
			if vnet["vlanaware"] == "1" {
				text += "\tbridge-vlan-aware yes\n\tbridge-vids 2-4094\n"
			}
		}
		if !m.Up() {
			continue
		}
		task := &pvetool.Task{Kind: "srvreload", ID: "networking"}
		reload := func(ctx context.Context, _ io.Writer) error { return reloadNetwork(ctx, m, ran, text) }
		_, _ = from.World().Node(name).Tasks().Background(ctx, task, reload) // the cluster's task ignores the result
	}
	return err
}

// reloadNetwork writes a node's file first, so its zones are available even if a later step fails.
func reloadNetwork(ctx context.Context, m *machine.Machine, ran running, text string) error {
	if err := errors.Join(m.FS.MkdirAll(path.Dir(localFile), 0o755), m.FS.WriteFile(localFile, []byte(text), 0o644)); err != nil {
		return err
	}
	for _, zone := range ran["zones"].IDs {
		if zone["dhcp"] != "" && m.Exec(ctx, machine.Proc{Argv: []string{"sh", "-c", hasDnsmasq}}) != 0 {
			return errors.New("cannot reload with missing 'dnsmasq' package")
		}
	}
	if code := m.Exec(ctx, machine.Proc{Argv: []string{"ifreload", "-a"}}); code != 0 {
		return fmt.Errorf("command 'ifreload -a' failed: exit code %d", code)
	}
	return nil
}

// hasDnsmasq also asks dpkg, because a package that the lab only pretends to install has no files.
const hasDnsmasq = `[ -e /usr/sbin/dnsmasq ] && [ -e /lib/systemd/system/dnsmasq.service ] ||
[ "$(dpkg-query -W -f '${db:Status-Status}' dnsmasq)" = installed ]`

func configured(v *vfs.View, kind string) (map[string]map[string]string, error) {
	sections, _, err := pvetool.ReadSections(v, file(kind))
	all := map[string]map[string]string{}
	for _, s := range sections {
		all[s.ID] = s.Values
		s.Values["type"] = s.Type
	}
	return all, err
}

func readRunning(v *vfs.View) (all running, err error) {
	data, err := v.ReadFile(runningFile)
	if errors.Is(err, fs.ErrNotExist) {
		return running{}, nil
	}
	return all, errors.Join(err, json.Unmarshal(data, &all))
}

// AppliedVNets returns the options of the VNets in the running configuration, by name.
func AppliedVNets(v *vfs.View) (map[string]map[string]string, error) {
	ran, err := readRunning(v)
	return ran["vnets"].IDs, err
}

func commit(v *vfs.View) error {
	all := running{}
	for kind := range collections {
		objects, err := configured(v, kind)
		if err != nil {
			return err
		}
		entry := all[kind]
		entry.IDs = objects
		all[kind] = entry
	}
	data, err := json.Marshal(all)
	return errors.Join(err, cluster.ReplaceFile(v, runningFile, data))
}

// list lists a kind; with pending, also what was deleted, and the state of all that differ from the running configuration.
func list(r pvetool.Request, kind, key string) (any, error) {
	v, out := r.Proc.View(), []pvetool.Object{}
	now, err := configured(v, kind)
	vnets, unread := configured(v, "vnets")
	ran, unreadRunning := readRunning(v)
	if vnet := r.Path["vnet"]; vnet != "" && vnets[vnet] == nil {
		return nil, fmt.Errorf("sdn vnet '%s' does not exist", vnet)
	}
	all, was := maps.Clone(now), ran[kind].IDs
	if r.Options.Is("pending") {
		maps.Copy(all, was)
	}
	for _, id := range slices.Sorted(maps.Keys(all)) {
		o := pvetool.Object{key: id}
		for name, value := range all[id] {
			o[name] = value
		}
		switch {
		case kind == "subnets" && all[id]["vnet"] != r.Path["vnet"]:
			continue
		case !r.Options.Is("pending"):
		case now[id] == nil:
			o["state"] = "deleted"
		case was[id] == nil:
			o = pvetool.Object{key: id, "type": now[id]["type"], "state": "new", "pending": pendingValues(nil, now[id])}
		case !maps.Equal(now[id], was[id]):
			o["state"] = "changed"
			o["pending"] = pendingValues(was[id], now[id])
		}
		out = append(out, o)
	}
	return out, errors.Join(err, unread, unreadRunning)
}

// pendingValues are the values that the next apply sets, with "deleted" for those that it removes.
func pendingValues(was, now map[string]string) pvetool.Object {
	pending := pvetool.Object{}
	for name := range was {
		if now[name] == "" {
			pending[name] = "deleted"
		}
	}
	for name, value := range now {
		if name != "type" && value != was[name] {
			pending[name] = value
		}
	}
	return pending
}

func checkVNet(_ context.Context, r pvetool.Request, e *pvetool.Edit) error {
	zones, err := configured(r.Proc.View(), "zones")
	if err == nil && e.Verb != "delete" && zones[e.New.Values["zone"]] == nil {
		return errors.New("cannot lookup undefined type!") // Proxmox's words
	}
	return err
}

// nameSubnet gives a new subnet its ID: zone, address and mask.
func nameSubnet(_ context.Context, r pvetool.Request, e *pvetool.Edit) error {
	if e.Verb != "create" {
		return nil
	}
	vnets, err := configured(r.Proc.View(), "vnets")
	if _, invalid := netip.ParsePrefix(e.New.ID); invalid != nil {
		return pvetool.Invalid("subnet", "invalid format - value does not look like a valid CIDR network")
	}
	e.New.ID = vnets[r.Path["vnet"]]["zone"] + "-" + strings.Replace(e.New.ID, "/", "-", 1)
	e.New.Values["vnet"] = r.Path["vnet"]
	return err
}

// zoneStatus reports an error for a zone that has a VNet, and whose bridge the node does not have. The real one judges
// VNets, so a zone without any is available. On a node that no apply has reached, all its zones are pending.
func zoneStatus(_ context.Context, r pvetool.Request) (any, error) {
	ran, err := readRunning(r.Proc.View())
	interfaces, _ := r.Proc.View().ReadFile("/etc/network/interfaces") // without it there is no bridge
	out := []pvetool.Object{}
	used := map[string]bool{}
	for _, vnet := range ran["vnets"].IDs {
		used[vnet["zone"]] = true
	}
	for _, id := range slices.Sorted(maps.Keys(ran["zones"].IDs)) {
		status, bridge := "available", ran["zones"].IDs[id]["bridge"]
		if used[id] && bridge != "" && !strings.Contains(string(interfaces), "iface "+bridge+" ") {
			status = "error"
		}
		if _, err := r.Proc.View().Stat(localFile); err != nil {
			status = "pending"
		}
		if nodes := ran["zones"].IDs[id]["nodes"]; nodes != "" && !slices.Contains(strings.Split(nodes, ","), r.Proc.Machine.Name()) {
			continue
		}
		out = append(out, pvetool.Object{"zone": id, "status": status})
	}
	return out, err
}
