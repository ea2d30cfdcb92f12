package admin

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// addNodeOptionPaths adds dns and time below /nodes/{node} (pve-manager 9.2.11).
func addNodeOptionPaths(node *cluster.Node, onNode func(pvetool.Route)) {
	address := pvetool.Option{Check: func(value string) string {
		if a, err := netip.ParseAddr(value); err != nil || a.Zone() != "" {
			return "invalid format - value does not look like a valid IP address"
		}
		return ""
	}}
	onNode(pvetool.Route{Verb: "get", Path: "/hosts", Do: func(_ context.Context, r pvetool.Request) (any, error) {
		text, err := readOptional(r, "/etc/hosts")
		return pvetool.Object{"data": text}, err
	}})
	onNode(pvetool.Route{Verb: "get", Path: "/dns", Do: getDNS})
	onNode(pvetool.Route{
		Verb: "set", Path: "/dns", Do: setDNS, Required: []string{"search"},
		Options: options{"search": {}, "dns1": address, "dns2": address, "dns3": address},
	})
	onNode(pvetool.Route{Verb: "get", Path: "/time", Do: func(_ context.Context, r pvetool.Request) (any, error) {
		zone, err := readOptional(r, "/etc/timezone")
		now := node.Machine().Now().Unix() // the lab's clocks stay on UTC
		return pvetool.Object{"timezone": strings.TrimSpace(zone), "time": now, "localtime": now}, err
	}})
	onNode(pvetool.Route{
		Verb: "set", Path: "/time", Options: options{"timezone": {}}, Required: []string{"timezone"},
		Do: func(_ context.Context, r pvetool.Request) (any, error) {
			zone := r.Options.Values["timezone"]
			if !slices.Contains(machine.TimeZones(), zone) {
				return nil, pvetool.Invalid("timezone", "No such timezone")
			}
			return nil, r.Proc.View().WriteFile("/etc/timezone", []byte(zone+"\n"), 0o644)
		},
	})
}

var resolverLine = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?m)^(search|domain|nameserver)[ \t]+(\S+).*\n?`)
})

func getDNS(_ context.Context, r pvetool.Request) (any, error) {
	text, err := readOptional(r, "/etc/resolv.conf")
	out, servers := pvetool.Object{}, 0
	for _, m := range resolverLine().FindAllStringSubmatch(text, -1) {
		if m[1] != "nameserver" {
			out["search"] = m[2]
		} else if servers++; servers <= 3 {
			out[fmt.Sprint("dns", servers)] = m[2]
		}
	}
	return out, err
}

func setDNS(_ context.Context, r pvetool.Request) (any, error) {
	old, err := readOptional(r, "/etc/resolv.conf")
	if err != nil {
		return nil, err
	}
	var text string
	if search := r.Options.Values["search"]; search != "" {
		text = "search " + search + "\n"
	}
	for _, name := range []string{"dns1", "dns2", "dns3"} {
		server := r.Options.Values[name]
		if line := "nameserver " + server + "\n"; server != "" && server != "0.0.0.0" && !strings.Contains(text, line) {
			text += line
		}
	}
	return nil, r.Proc.View().WriteFile("/etc/resolv.conf", []byte(text+resolverLine().ReplaceAllString(old, "")), 0o644)
}
