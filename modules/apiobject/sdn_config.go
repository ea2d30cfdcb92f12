package apiobject

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// pendingKinds are the collections whose changes wait for an apply, with their keys. Subnets lie below each VNet.
var pendingKinds = map[string]string{"zones": "zone", "vnets": "vnet", "controllers": "controller"}

func isPendingKind(path string) bool {
	rest, ok := strings.CutPrefix(path, sdn+"/")
	kind, _, _ := strings.Cut(rest, "/")
	return ok && (pendingKinds[kind] != "" || laterLists[kind] != "") &&
		!strings.Contains(rest, "/firewall/")
}

// sdnConfig is the SDN configuration that the next apply puts into effect. The keys of both maps are API paths.
type sdnConfig struct {
	objects object.Objects
	// pending are the objects that differ from the running configuration, including deleted ones.
	pending map[string]string
}

// sdnEntry is a listed object with its pending values merged in. A new object may have even its ID only among those.
type sdnEntry object.Values

// UnmarshalJSON implements json.Unmarshaler.
func (e *sdnEntry) UnmarshalJSON(data []byte) error {
	values := object.Values{}
	var nested struct{ Pending object.Values }
	if err := errors.Join(json.Unmarshal(data, &values), json.Unmarshal(data, &nested)); err != nil {
		return err
	}
	for name, value := range nested.Pending {
		values[name] = value
		if value == "deleted" {
			delete(values, name)
		}
	}
	*e = sdnEntry(values)
	return nil
}

// laterLists are the lists of further pending kinds. Fabrics came with Proxmox VE 9, the others with 9.2.
var laterLists = map[string]string{"fabrics": "fabrics/all", "prefix-lists": "prefix-lists", "route-maps": "route-maps/entries"}

// listOf returns the list that shows whether an object of a pending kind is pending, as a path below sdn.
func listOf(at string) string {
	below := strings.TrimPrefix(at, sdn+"/")
	if subnet, _ := path.Match("vnets/*/subnets/*", below); subnet { // the glob is valid
		return path.Dir(below)
	}
	kind, _, _ := strings.Cut(below, "/")
	return cmp.Or(laterLists[kind], kind)
}

func pendingQuery() url.Values { return url.Values{"pending": {"1"}} }

type getter func(ctx context.Context, path string, params url.Values, answer any) error

func newSDNConfig() sdnConfig {
	return sdnConfig{objects: object.Objects{}, pending: map[string]string{}}
}

func readSDN(ctx context.Context, get getter) (sdnConfig, error) {
	conf := newSDNConfig()
	for _, kind := range slices.Sorted(maps.Keys(pendingKinds)) {
		if err := conf.readList(ctx, get, kind); err != nil {
			return conf, err
		}
	}
	for _, vnet := range conf.matching("vnets/*", nil) {
		if err := conf.readList(ctx, get, "vnets/"+vnet+"/subnets"); err != nil {
			return conf, err
		}
	}
	for _, list := range laterLists {
		if err := conf.readList(ctx, get, list); err != nil && !api.Says(err, "not implemented", "handler defined") {
			return conf, err
		}
	}
	return conf, nil
}

func (c sdnConfig) readList(ctx context.Context, get getter, list string) error {
	if list == "fabrics/all" {
		var all struct{ Fabrics, Nodes []sdnEntry }
		err := get(ctx, sdn+"/"+list, pendingQuery(), &all)
		c.add(all.Fabrics, func(e sdnEntry) string { return "fabrics/fabric/" + e["id"] })
		c.add(all.Nodes, func(e sdnEntry) string { return "fabrics/node/" + e["fabric_id"] + "/" + e["node_id"] })
		return err
	}
	var entries []sdnEntry
	err := get(ctx, sdn+"/"+list, pendingQuery(), &entries)
	c.add(entries, func(e sdnEntry) string { return list + "/" + e.nameIn(list) })
	return err
}

func (e *sdnEntry) nameIn(list string) string {
	values := *e
	switch list {
	case "prefix-lists":
		return values["id"]
	case "route-maps/entries":
		return values["route-map-id"] + "/entry/" + values["order"]
	default:
		return values[cmp.Or(pendingKinds[list], "subnet")]
	}
}

func (c sdnConfig) add(list []sdnEntry, pathOf func(sdnEntry) string) {
	for _, e := range list {
		at := sdn + "/" + pathOf(e)
		if e["state"] != "" {
			c.pending[at] = "pending"
		}
		if e["state"] != "deleted" {
			c.objects[at] = object.Values(e)
		}
	}
}

// foresee adds the change of an earlier task.
func (c sdnConfig) foresee(change forecast.Change) {
	at := change.Path().API
	if change.Action == module.Delete {
		delete(c.objects, at)
		return
	}
	fields, _ := forecast.Value[forecast.Fields](change)
	c.objects[at] = fields.Over(c.objects[at])
	if change.Action == module.Create {
		c.objects[at]["state"] = "new"
	}
}

// matching returns the sorted names of the objects whose paths match a glob, and that pass a filter, which may be nil.
func (c sdnConfig) matching(glob string, keep func(object.Values) bool) (names []string) {
	for at, values := range c.objects {
		matches, _ := path.Match(sdn+"/"+glob, at) // the globs are valid
		if matches && (keep == nil || keep(values)) {
			names = append(names, path.Base(at))
		}
	}
	slices.Sort(names)
	return names
}

func covers(zone object.Values, node string) bool {
	return zone["nodes"] == "" || slices.Contains(object.Field{}.Elements(zone["nodes"]), node)
}

func (c sdnConfig) hasZoneOn(node string) bool {
	return c.matching("zones/*", func(zone object.Values) bool { return covers(zone, node) }) != nil
}

func (c sdnConfig) vnetsOn(node string) []string {
	return c.matching("vnets/*", func(vnet object.Values) bool {
		zone, exists := c.objects[sdn+"/zones/"+vnet["zone"]]
		return exists && covers(zone, node)
	})
}

// strands reports whether a pending change removes a guest's VNet from its node, or the VLANs that the guest uses in it.
func (c sdnConfig) strands(g guest.Guest) bool {
	return slices.ContainsFunc(g.Cards, func(card guest.Card) bool {
		at := sdn + "/vnets/" + card.Bridge
		vnet := c.objects[at]
		changes := c.pending[at] != "" || c.pending[sdn+"/zones/"+vnet["zone"]] != ""
		rejectsTag := card.Tagged && vnet["vlanaware"] != "1"
		return changes && (rejectsTag || !slices.Contains(c.vnetsOn(g.Node), card.Bridge))
	})
}

// dhcpZone is a zone with DHCP; "" if there is none. Every node then needs dnsmasq, whatever the zone's nodes are.
func (c sdnConfig) dhcpZone() string {
	zones := c.matching("zones/*", func(zone object.Values) bool { return zone["dhcp"] != "" })
	if zones == nil {
		return ""
	}
	return zones[0]
}

// routesOn reports whether a node needs FRR.
func (c sdnConfig) routesOn(node string) bool {
	zones := c.matching("zones/*", func(zone object.Values) bool { return zone["type"] == "evpn" && covers(zone, node) })
	controllers := c.matching("controllers/*", func(controller object.Values) bool { return controller["node"] == node })
	routers := c.matching("fabrics/node/*/*", func(member object.Values) bool { return member["protocol"] != "wireguard" })
	return zones != nil || controllers != nil || slices.Contains(routers, node)
}
