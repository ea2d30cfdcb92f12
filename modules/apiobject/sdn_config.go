package apiobject

import (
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
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// pendingKinds are the collections whose changes wait for an apply, with their keys. Subnets lie below each VNet.
var pendingKinds = map[string]string{"zones": "zone", "vnets": "vnet", "controllers": "controller"}

func isPendingKind(path string) bool {
	rest, ok := strings.CutPrefix(path, sdn+"/")
	kind, _, _ := strings.Cut(rest, "/")
	return ok && (pendingKinds[kind] != "" || slices.Contains([]string{"fabrics", "prefix-lists", "route-maps"}, kind)) &&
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

func readSDN(ctx context.Context, get func(context.Context, string, url.Values, any) error) (sdnConfig, error) {
	conf := sdnConfig{objects: object.Objects{}, pending: map[string]string{}}
	query := url.Values{"pending": {"1"}}
	for _, kind := range slices.Sorted(maps.Keys(pendingKinds)) {
		var list []sdnEntry
		if err := get(ctx, sdn+"/"+kind, query, &list); err != nil {
			return conf, err
		}
		conf.add(list, func(e sdnEntry) string { return kind + "/" + e[pendingKinds[kind]] })
	}
	for _, vnet := range conf.matching("vnets/*", nil) {
		var subnets []sdnEntry
		below := "vnets/" + vnet + "/subnets"
		if err := get(ctx, sdn+"/"+below, query, &subnets); err != nil {
			return conf, err
		}
		conf.add(subnets, func(e sdnEntry) string { return below + "/" + e["subnet"] })
	}
	var fabrics struct{ Fabrics, Nodes []sdnEntry }
	var lists, entries []sdnEntry
	for path, into := range map[string]any{"/fabrics/all": &fabrics, "/prefix-lists": &lists, "/route-maps/entries": &entries} {
		if err := get(ctx, sdn+path, query, into); err != nil && !api.Says(err, "not implemented", "handler defined") {
			return conf, err // fabrics came with Proxmox VE 9, the others with 9.2
		}
	}
	conf.add(lists, func(e sdnEntry) string { return "prefix-lists/" + e["id"] })
	conf.add(entries, func(e sdnEntry) string { return "route-maps/entries/" + e["route-map-id"] + "/entry/" + e["order"] })
	conf.add(fabrics.Fabrics, func(e sdnEntry) string { return "fabrics/fabric/" + e["id"] })
	conf.add(fabrics.Nodes, func(e sdnEntry) string { return "fabrics/node/" + e["fabric_id"] + "/" + e["node_id"] })
	return conf, nil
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
