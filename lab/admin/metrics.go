package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// metricServers is /cluster/metrics/server (pve-manager 9.2.11).
func metricServers(node *cluster.Node) pvetool.Collection {
	within := func(low, high int) pvetool.Option {
		return pvetool.Option{Kind: pvetool.Int, Check: pvetool.Between(low, high)}
	}
	server, port := pvetool.Option{Required: true}, pvetool.Option{Kind: pvetool.Int, Check: pvetool.Between(1, 65536), Required: true}
	return pvetool.Collection{
		Path: "/cluster/metrics/server", Key: "id", File: "/etc/pve/status.cfg",
		CreateOnItem: true, Delete: true, Digest: true, SetRequires: []string{"port", "server"},
		Types: map[string]options{
			"graphite": {"server": server, "port": port, "disable": flag, "mtu": within(512, 65536), "timeout": number,
				"path": {}, "proto": {Check: pvetool.OneOf("udp", "tcp")}},
			"influxdb": {"server": server, "port": port, "disable": flag, "mtu": within(512, 65536), "timeout": number,
				"organization": {}, "bucket": {}, "token": {Secret: true}, "influxdbproto": {Check: pvetool.OneOf("udp", "http", "https")},
				"api-path-prefix": {}, "max-body-size": {Kind: pvetool.Int, Check: pvetool.AtLeast(1)}, "verify-certificate": flag},
			"opentelemetry": {"server": server, "port": port, "disable": flag, "otel-protocol": {Check: pvetool.OneOf("http", "https")},
				"otel-path": {}, "otel-timeout": within(1, 10), "otel-headers": {}, "otel-verify-ssl": flag,
				"otel-max-body-size": {Kind: pvetool.Int, Check: pvetool.AtLeast(1024)}, "otel-resource-attributes": {},
				"otel-compression": {Check: pvetool.OneOf("none", "gzip")}},
		},
		Secrets: pvetool.SecretStore{Files: map[string]string{"token": "/etc/pve/priv/metricserver/%s.pw"}}, //nolint:gosec // a path
		Check: func(_ context.Context, _ pvetool.Request, e *pvetool.Edit) error {
			return testMetricServer(node, e.New)
		},
		Show: func(_ pvetool.Request, o pvetool.Object, list bool) {
			if !list {
				delete(o, "id")
				return
			}
			o["disable"] = cmp.Or(o["disable"], any(0))
			maps.DeleteFunc(o, func(name string, _ any) bool {
				return !slices.Contains(strings.Fields("id type server port disable"), name)
			})
		},
		Refuse: func(verb, id string) error {
			return fmt.Errorf(map[string]string{
				"create": "Metric server '%s' already exists", "get": "status server entry '%s' does not exist",
				"set": "no such server '%s'", "delete": "cannot lookup undefined type!%.0s",
			}[verb], id)
		},
	}
}

// answers reports whether a server can be reached: another host of the lab while it runs, and any name outside the lab
// except under .invalid.
func answers(node *cluster.Node, server string) bool {
	if host := node.World().Find(server); host != nil {
		return host != node.Machine() && host.Up()
	}
	return !strings.HasSuffix(server, ".invalid") && server != "localhost" && !net.ParseIP(server).IsLoopback()
}

// routable reports whether a UDP socket can be opened: a name must resolve, and an IPv6 address needs IPv6 on the node.
func routable(node *cluster.Node, server string) bool {
	if to, err := netip.ParseAddr(server); err == nil && to.Is6() && !to.IsLoopback() {
		return slices.ContainsFunc(node.Machine().Interfaces(), func(i machine.Interface) bool {
			return slices.ContainsFunc(i.Addrs, func(a netip.Prefix) bool { return a.Addr().Is6() && a.Addr().IsGlobalUnicast() })
		})
	}
	return !strings.HasSuffix(server, ".invalid")
}

// testMetricServer opens a socket. Only by TCP must the server answer.
func testMetricServer(node *cluster.Node, s pvetool.Section) error {
	v := s.Values
	if v == nil || routable(node, v["server"]) && answers(node, v["server"]) {
		return nil
	}
	disable, set := v["disable"]
	switch enabled := !set || disable == "0"; {
	case s.Type == "opentelemetry": // tested even if it is disabled
		return fmt.Errorf("Connection test failed: 500 Can't connect to %s:%s (Connection refused)", v["server"], v["port"]) // Proxmox's words
	case enabled && v["proto"] == "tcp":
		return fmt.Errorf("couldn't create carbon socket [%s]:%s - Connection refused", v["server"], v["port"])
	case enabled && strings.HasPrefix(v["influxdbproto"], "http"):
		return fmt.Errorf("500 Can't connect to %s:%s (Connection refused)", v["server"], v["port"])
	case enabled && !routable(node, v["server"]):
		return fmt.Errorf("couldn't create %s socket [%s]:%s - Network is unreachable",
			strings.Replace(s.Type, "graphite", "carbon", 1), v["server"], v["port"])
	}
	return nil
}
