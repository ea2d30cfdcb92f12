package admin

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/sdn"
)

func (a access) addPools() {
	const one = "/pools/{poolid}" // the old form, which cannot name a nested pool
	id := options{"poolid": matching(`[\w.-]+(/[\w.-]+){0,2}`, "invalid format - pool name '%s' contains invalid characters")}
	fields := options{"comment": {}, "vms": {}, "storage": {}, "network": {}, "allow-move": flag, "delete": flag}
	a.read("pool list", "/pools", "poolid comment", id, func(c call) (any, error) {
		if c.get("poolid") != "" {
			o, err := c.pool()
			return []pvetool.Object{o}, err
		}
		out := []pvetool.Object{}
		for _, e := range c.config["pool"] {
			out = append(out, e.object("", "poolid comment"))
		}
		return out, nil
	})
	a.read("", one, "", nil, func(c call) (any, error) { return c.pool() })
	a.write("pool add", "create /pools poolid", "create pool", extended(id, options{"comment": {}}), addPool)
	a.write("pool modify", "set /pools poolid", "update pools", extended(id, fields), modifyPool)
	a.write("", "set "+one, "update pools", fields, modifyPool)
	a.write("pool delete", "delete /pools poolid", "delete pool", id, deletePool)
	a.write("", "delete "+one, "delete pool", nil, deletePool)
}

// pool shows a pool with those of its members that exist.
func (c call) pool() (pvetool.Object, error) {
	e, err := c.existing("pool")
	if err != nil {
		return nil, err
	}
	members := []pvetool.Object{}
	for _, id := range splitList(e["vms"]) {
		vmid, _ := strconv.Atoi(id)
		if node, ok := c.node.HolderOf(vmid); ok {
			kind := "qemu"
			if _, err := c.Proc.View().ReadFile("/etc/pve/nodes/" + node + "/lxc/" + id + ".conf"); err == nil {
				kind = "lxc"
			}
			members = append(members, pvetool.Object{"id": kind + "/" + id, "type": kind, "node": node, "vmid": vmid})
		}
	}
	storages, _, err := pvetool.ReadSections(c.Proc.View(), "/etc/pve/storage.cfg")
	for _, id := range splitList(e["storage"]) {
		if node := c.node.Name(); slices.ContainsFunc(storages, func(s pvetool.Section) bool { return s.ID == id }) {
			members = append(members, pvetool.Object{"id": "storage/" + node + "/" + id, "type": "storage", "node": node, "storage": id})
		}
	}
	for _, id := range splitList(e["network"]) {
		members = append(members, pvetool.Object{"id": "network/" + id, "type": "network", "network-type": "vnet", "network": id})
	}
	o := e.object("", "poolid comment")
	o["members"] = members
	return o, err
}

func addPool(c call) (any, error) {
	id := c.get("poolid")
	if parent := path.Dir(id); parent != "." && c.config.find("pool", parent) == nil {
		return nil, fmt.Errorf("parent '%s' of pool '%s' does not exist", parent, id)
	}
	if !unicode.IsLetter(rune(path.Base(id)[0])) {
		return nil, errors.New("pool name must start with a letter")
	}
	e := entry{}
	if c.knowsPoolNetworks() {
		e["network"] = ""
	}
	c.assignTexts(e, "comment")
	return nil, c.create("pool", e)
}

// modifyPool also takes guests and storages that do not exist.
func modifyPool(c call) (any, error) {
	e, err := c.existing("pool")
	if err != nil {
		return nil, err
	}
	c.assignTexts(e, "comment")
	add := !c.Options.Is("delete")
	if err := c.checkNetworks(add); err != nil {
		return nil, err
	}
	for _, m := range []struct{ field, name string }{{"vms", "VM %s"}, {"storage", "Storage '%s'"}, {"network", "Network resource '%s'"}} {
		for _, id := range splitList(c.get(m.field)) {
			switch member, name := e.includes(m.field, id), fmt.Sprintf(m.name, id); {
			case member && add:
				return nil, errors.New(name + " is already a pool member")
			case !member && !add:
				return nil, errors.New(name + " is not a pool member")
			}
			for _, other := range c.config["pool"] {
				if add && m.field == "vms" && other.includes("vms", id) {
					if !c.Options.Is("allow-move") {
						return nil, fmt.Errorf("VM %s belongs already to pool '%s' and 'allow-move' is not set", id, other["poolid"])
					}
					other.include("vms", id, false)
				}
			}
			e.include(m.field, id, add)
		}
	}
	return nil, nil
}

// poolNetworksSince is the first pve-manager whose pools have VNets as members.
const poolNetworksSince = "9.2.34"

func (c call) knowsPoolNetworks() bool { return c.node.Release().Has("pve-manager", poolNetworksSince) }

// checkNetworks rejects a new member unless all nodes can keep it, and the running SDN configuration has its VNet.
func (c call) checkNetworks(add bool) error {
	networks := splitList(c.get("network"))
	if len(networks) > 0 && !c.knowsPoolNetworks() {
		return pvetool.Invalid("network", "this version has no such parameter")
	}
	if len(networks) == 0 || !add {
		return nil
	}
	for _, name := range c.node.Members() {
		if other := c.node.World().Node(name); other != nil && !other.Release().Has("pve-manager", poolNetworksSince) {
			return fmt.Errorf("node '%s' is older than Proxmox VE %s", name, poolNetworksSince)
		}
	}
	vnets, err := sdn.AppliedVNets(c.Proc.View())
	for _, network := range networks {
		switch parts := strings.Split(network, "/"); {
		case len(parts) < 3 || len(parts) > 4 || parts[0] != "vnet":
			return pvetool.Invalid("network", "'"+network+"' is not a valid network resource")
		case vnets[parts[2]]["zone"] != parts[1]:
			return cmp.Or(err, fmt.Errorf("no VNet '%s' is applied in zone '%s'", parts[2], parts[1]))
		case len(parts) == 4 && vnets[parts[2]]["vlanaware"] != "1":
			return fmt.Errorf("VNet '%s' is not VLAN-aware", parts[2])
		}
	}
	return nil
}

func deletePool(c call) (any, error) {
	id := c.get("poolid")
	o, err := c.pool()
	if err != nil {
		return nil, err
	}
	for _, e := range c.config["pool"] {
		if strings.HasPrefix(e["poolid"], id+"/") {
			return nil, fmt.Errorf("pool '%s' is not empty (contains pool '%s')", id, e["poolid"])
		}
	}
	switch members, _ := o["members"].([]pvetool.Object); {
	case len(members) == 0:
	case members[0]["type"] == "storage":
		return nil, fmt.Errorf("pool '%s' is not empty (contains storage '%s')", id, members[0]["storage"])
	case members[0]["type"] == "network":
		return nil, fmt.Errorf("pool '%s' is not empty (contains network resource '%s')", id, members[0]["network"])
	default:
		return nil, fmt.Errorf("pool '%s' is not empty (contains VM %d)", id, members[0]["vmid"])
	}
	c.config.remove("pool", "poolid", id)
	if !strings.Contains(id, "/") { // Proxmox does not find those of a nested pool
		c.config["acl"] = slices.DeleteFunc(c.config["acl"], func(e entry) bool { return strings.HasPrefix(e["path"]+"/", "/pool/"+id+"/") })
	}
	return nil, nil
}
