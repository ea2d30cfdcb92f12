package cluster

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/pvetool"
)

type object = pvetool.Object

// addPaths puts the paths of this package into pvesh.
func (n *Node) addPaths() {
	for path, read := range map[string]func() (any, error){
		"/version": func() (any, error) {
			parts := strings.Split(n.Release().Version, ".")
			return object{"release": parts[0] + "." + parts[1], "repoid": n.Release().Hash, "version": n.Release().Version}, nil
		},
		"/cluster/status":            func() (any, error) { return n.apiStatus(), nil },
		"/cluster/config/apiversion": func() (any, error) { return 1, nil },
		"/cluster/config/nodes":      n.apiNodes,
		"/cluster/config/totem":      n.apiTotem,
		"/cluster/config/join":       n.apiJoinInfo,
		"/cluster/config/qdevice":    func() (any, error) { return n.apiDevice(), nil },
	} {
		n.api.Handle(pvetool.Route{Verb: "get", Path: path, Do: func(context.Context, pvetool.Request) (any, error) { return read() }})
	}
	known := addOptions()
	known["password"] = pvetool.Option{}
	n.api.Handle(pvetool.Route{
		Verb: "create", Path: "/cluster/config/join", Options: known, Required: []string{"hostname", "password", "fingerprint"}, Do: n.pveshJoin,
	})
}

func (n *Node) apiStatus() any {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	conf := n.clusterConf()
	if conf == nil || !n.pmx.clusteredSince {
		return []object{{
			"id": "node/" + n.name, "ip": n.ip.String(), "level": "", "local": 1, "name": n.name, "nodeid": 0, "online": 1, "type": "node",
		}}
	}
	nodes := conf.Nodes()
	out := []object{{
		"id": "cluster", "name": conf.ClusterName(), "nodes": len(nodes), "quorate": perl.Bool(n.writable()),
		"type": "cluster", "version": conf.Version(),
	}}
	for _, entry := range nodes {
		o := object{
			"id": "node/" + entry.Name, "level": "", "local": perl.Bool(entry.Name == n.name), "name": entry.Name,
			"nodeid": entry.ID,
			"online": perl.Bool(n.online(entry)), "type": "node",
		}
		if ip := n.pmx.ips[entry.Name]; ip != "" {
			o["ip"] = ip
		}
		out = append(out, o)
	}
	return out
}

func (n *Node) apiNodes() (any, error) {
	conf, err := readConf(n.m.FS.View)
	if err != nil {
		return nil, err
	}
	out := []object{}
	for _, s := range conf.nodeSections() {
		out = append(out, s.addTo(object{"node": s.keys["name"]}))
	}
	return out, nil
}

func (n *Node) apiTotem() (any, error) {
	conf, err := readConf(n.m.FS.View)
	if err != nil {
		return nil, err
	}
	return conf.totemObject(), nil
}

// addTo puts the keys of a section into an answer.
func (s *section) addTo(o object) object {
	for key, value := range s.keys {
		o[key] = value
	}
	return o
}

func (c *Conf) totemObject() object {
	totem := c.root.sub("totem")
	out, links := totem.addTo(object{}), object{}
	for _, s := range totem.subs["interface"] {
		links[s.keys["linknumber"]] = s.addTo(object{})
	}
	if len(links) > 0 {
		out["interface"] = links
	}
	return out
}

func (n *Node) apiJoinInfo() (any, error) {
	text, err := n.m.FS.ReadFile("/etc/pve/corosync.conf")
	if err != nil {
		return nil, fmt.Errorf("node is not in a cluster, no join info available!") //nolint:revive,staticcheck // Proxmox's words
	}
	conf, err := ParseConf(string(text))
	if err != nil {
		return nil, err
	}
	nodes := []object{}
	for _, s := range conf.nodeSections() {
		name := s.keys["name"]
		o := object{"pve_fp": n.apiFingerprint(name)}
		if other := n.w.Node(name); other != nil {
			o["pve_addr"] = other.ip.String()
		}
		nodes = append(nodes, s.addTo(o))
	}
	return object{
		"config_digest": pvetool.Digest(string(text)),
		"nodelist":      nodes, "preferred_node": n.name, "totem": conf.totemObject(),
	}, nil
}

func (n *Node) apiDevice() any {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	if !n.qdev.running || !n.coro.running {
		return object{}
	}
	d, _ := n.coro.conf.Device()
	poll := n.now().UTC().Format("2006-01-02T15:04:05")
	if n.qdev.connected {
		poll += " (cast vote)"
	}
	return object{
		"Algorithm": algorithmName(d.Algorithm), "Last poll call": poll, "Model": "Net", "QNetd host": d.Host + ":5403",
		"State": n.deviceState(), "Tie-breaker": "Node with lowest node ID",
	}
}

// pveshJoin is the join through the API's own path: the same worker, whose task id comes last.
func (n *Node) pveshJoin(ctx context.Context, r pvetool.Request) (any, error) {
	upid, code := n.tasks.Run(ctx, r.Proc, &pvetool.Task{Kind: "clusterjoin"}, func(ctx context.Context, out io.Writer) error {
		return n.joinByAPI(ctx, r.Proc, out, r.Options.Values["hostname"], r.Options, r.Options.Values["password"])
	})
	if code != 0 {
		return nil, pvetool.ErrKilled
	}
	return upid, nil
}
