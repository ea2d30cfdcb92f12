package apiobject

import (
	"context"
	"encoding/json"
	"net/url"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/require"
)

func TestRouteMapsAndPrefixListsWaitForAnApply(t *testing.T) {
	answers := map[string]string{
		"zones": "[]", "vnets": "[]", "controllers": "[]", "fabrics/all": "{}",
		"prefix-lists": `[{"id":"old"},{"id":"lan","state":"changed"}]`,
		"route-maps/entries": `[{"route-map-id":"in","order":5},{"route-map-id":"in","order":10,"state":"deleted"},
			{"state":"new","pending":{"route-map-id":"out","order":20,"action":"deny"}}]`,
	}
	conf, err := readSDN(t.Context(), func(_ context.Context, path string, _ url.Values, into any) error {
		return json.Unmarshal([]byte(answers[strings.TrimPrefix(path, sdn+"/")]), into)
	})
	require.NoError(t, err)
	require.Len(t, conf.pending, 3)
	for _, path := range []string{"prefix-lists/lan", "route-maps/entries/in/entry/10", "route-maps/entries/out/entry/20"} {
		require.Contains(t, conf.pending, sdn+"/"+path)
		require.True(t, isPendingKind(sdn+"/"+path), path)
	}
}

func zoneWith(fields string) canned.Fact {
	return canned.Says(`cluster/sdn/zones`, `[{"zone":"here",`+fields+`}]`)
}

// workingSDN has a zone with the VNet lan, which is in effect on all nodes.
var workingSDN = canned.All(
	canned.Says(`get /cluster/sdn/`, "[]"),
	canned.Says(`fabrics/all`, "{}"),
	canned.Says(`sdn/vnets `, `[{"vnet":"far","zone":"elsewhere"},{"vnet":"lan","zone":"here"}]`),
	zoneWith(`"type":"simple"`),
	canned.Says(`pve./sdn/zones`, `[{"zone":"here","status":"available"}]`),
	canned.Read("sdn_links", "lo\nlan"),
	canned.Read("sdn_setup", "includes"),
	canned.Read("sdn_reload", oldReload+" 65000001 OK"),
)

const includeZone = `include_pending = ["/cluster/sdn/zones/here", "/cluster/sdn/fabrics/fabric/f", "/cluster/sdn/fabrics/node/f/pve2"]`

func TestWhatSDNNeedsOfTheNodes(t *testing.T) {
	dhcp := zoneWith(`"state":"new","pending":{"dhcp":"dnsmasq","nodes":"pve2,pve3"}`)
	equipped := canned.Read("sdn_setup", "includes dnsmasq frr")
	fabric := canned.Says(`fabrics/all`, `{"fabrics":[{"state":"new","pending":{"id":"f"}}],`+
		`"nodes":[{"state":"new","pending":{"fabric_id":"f","node_id":"pve2","interfaces":["name=a,ip=b"]}}]}`)
	skippedFRR := canned.All(zoneWith(`"type":"evpn"`), canned.Read("sdn_reload@pve3", oldReload+" 65000001 OK\nfrr is not installed"))
	canned.Table{
		"in effect": {Plans: canned.Nothing},
		"a skipped node is not behind": {
			Given: canned.All(skippedFRR, equipped, canned.Skipped("pve3")), Plans: canned.Nothing,
		},
		"a skipped node would miss the reload": {
			Given: canned.All(dhcp, equipped, canned.Skipped("pve3")), Refused: "pve3 is offline, but its network",
		},
		"no dnsmasq":      {Given: dhcp, Refused: "pve1 does not have the package dnsmasq"},
		"dnsmasq":         {Given: canned.All(dhcp, equipped), Plans: "apply"},
		"DHCP is removed": {Given: zoneWith(`"state":"changed","dhcp":"dnsmasq","pending":{"dhcp":"deleted"}`), Plans: "apply"},
		"zone is removed": {Given: zoneWith(`"state":"deleted","dhcp":"dnsmasq"`), Plans: "apply"},
		"no source line":  {Given: canned.All(dhcp, canned.Read("sdn_setup", "dnsmasq")), Refused: "of pve2 does not include"},
		"unreadable":      {Given: canned.All(dhcp, canned.Unread("sdn_setup")), Broken: "read the SDN state"},
		"a new fabric":    {Given: canned.All(fabric, equipped), Plans: "fabric/f:.*node/f/pve2:", Warns: canned.Nothing},
		"no FRR":          {Given: fabric, Warns: "pve2 does not have FRR"},
		"still no FRR":    {Given: skippedFRR, Plans: canned.Nothing},
		"FRR came later":  {Given: canned.All(skippedFRR, equipped), Plans: "apply the SDN configuration on pve3,"},
		"a new router without zones": {
			Given: canned.All(zoneWith(`"nodes":"pve1"`), canned.Says("sdn/controllers", `[{"controller":"c","node":"pve3"}]`),
				canned.Read("sdn_setup", "includes frr unconfigured")),
			Plans: "apply the SDN configuration on pve3,",
		},
		"a failed reload": {Given: canned.Read("sdn_reload@pve2", oldReload+" 65000001 it broke"), Plans: "apply the SDN configuration on pve2,"},
	}.Run(t, sdnApply(), includeZone, workingSDN)
}

func TestAGuestKeepsItsVNet(t *testing.T) {
	const refusal = "guest 100 would not start without its VNet"
	vnet := func(fields string) canned.Fact {
		return canned.Says(`sdn/vnets `, `[{"vnet":"lan","zone":"here",`+fields+`}]`)
	}
	onNodes := func(nodes string) canned.Fact {
		return zoneWith(`"state":"changed","pending":{"nodes":"` + nodes + `"}`)
	}
	removed, plain := vnet(`"state":"deleted"`), vnet(`"state":"changed","vlanaware":1,"pending":{"vlanaware":"deleted"}`)
	canned.Table{
		"the VNet is removed":      {Given: removed, Refused: refusal},
		"that is accepted":         {Given: removed, Args: `allow_in_use = ["guest 100"]`, Plans: "apply"},
		"the zone leaves the node": {Given: onNodes("pve2"), Refused: refusal},
		"it leaves another node":   {Given: onNodes("pve1"), Plans: "apply"},
		"no VLANs, and no tag":     {Given: plain, Plans: "apply"},
		"no VLANs, but a tag":      {Given: canned.All(plain, canned.Guest(100, "pve1", "net0: virtio,bridge=lan,tag=5")), Refused: refusal},
	}.Run(t, sdnApply(), `include_pending = ["/cluster/sdn/zones/here", "/cluster/sdn/vnets/lan"]`,
		workingSDN, canned.Guest(100, "pve1", "net0: virtio,bridge=lan"))
}

func TestAnAvailableZoneDoesNotProveTheReload(t *testing.T) {
	ends := func(result string) canned.Fact {
		return canned.After("set /cluster/sdn", canned.Read("sdn_reload", newReload+" 65000002 "+result))
	}
	canned.Table{
		"succeeds":     {Given: ends("OK"), Does: "set /cluster/sdn"},
		"warns":        {Given: ends("WARNINGS: 1"), Does: "set /cluster/sdn"},
		"never starts": {Fails: "pve1 has not reloaded"},
		"fails":        {Given: ends("ifreload failed"), Fails: "on pve1: ifreload failed"},
		"FRR fails":    {Given: ends("OK\nrestarting frr failed: 1"), Fails: "restarting frr failed"},
		"no bridge":    {Given: ends("OK"), Then: canned.Read("sdn_links@pve2", "lan2"), Fails: "pve2 has no bridge for VNet lan"},
	}.Run(t, sdnApply(), includeZone, workingSDN, zoneWith(`"state":"new"`))
}

func TestAnSDNObjectIsReadTogetherWithItsPendingState(t *testing.T) {
	for _, path := range []string{"fabrics/fabric/f", "prefix-lists/lan", "route-maps/entries/in/entry/10", "vnets/lan/subnets/s"} {
		target := canned.New(t, workingSDN, canned.Says(path, `{"id":"x"}`)).Target
		trips := target.CountTrips("pve1")
		changes, err := apiObject().Plan(t.Context(), target, &args{Path: sdn + "/" + path})
		require.NoError(t, err)
		require.Empty(t, changes)
		require.EqualValues(t, 2, trips.Load(), "one for the node's state, and one for %s", path)
	}
}

const (
	oldReload = "UPID:pve1:000004D2:0001E240:65000001:srvreload:networking:root@pam:"
	newReload = "UPID:pve1:000004D3:0001E241:65000002:srvreload:networking:root@pam:"
)
