package firewall

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/config"
	fw "github.com/pxrun/pxrun/internal/pve/firewall"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/sourcegraph/conc/iter"
)

// showLogin prints SSH_CONNECTION. sudo removes it from the environment, so it is then taken from a parent process.
const showLogin = `c=$SSH_CONNECTION p=$PPID
while [ -z "$c" ] && [ -r "/proc/$p/environ" ]; do
	c=$(tr '\0' '\n' <"/proc/$p/environ" | sed -n 's/^SSH_CONNECTION=//p')
	p=$(sed -n 's/^PPid:[[:space:]]*//p' "/proc/$p/status")
done
echo "$c"`

func nodeProbe() transport.Command {
	return transport.Command{Script: frame.Script(
		frame.Read{Name: "login", Seconds: 10, Command: "sh -c " + shellescape.Quote(showLogin)},
		frame.Read{Name: "daemon", Seconds: 10, Command: "systemctl is-active pve-firewall"},
	)}
}

// node is what is known of a node of the inventory.
type node struct {
	fw.Host
	err error
	// stopped says that pve-firewall does not run.
	stopped bool
}

// readNodes reads the nodes of the inventory, members or not, and the networks that they share.
func (w *world) readNodes(ctx context.Context, t module.Target) {
	var conf *pve.CorosyncConf
	if members := pve.MembersOf(w.view.States, w.view.Cluster); len(members) > 0 {
		conf = pve.NewestConf(members).Resolved(members...)
	}
	all := iter.Mapper[pve.NodeState, node]{MaxGoroutines: len(w.view.States)}
	w.nodes = all.Map(members.ForeseeNetwork(t, slices.Clone(w.view.States)), func(s *pve.NodeState) node {
		n := node{Host: hostOf(t, *s, conf), err: s.Err}
		if n.err == nil {
			n.err = n.read(ctx, t)
		}
		return n
	})
	w.topology = networks(w.texts, t.Planned())
	for _, n := range w.nodes {
		w.topology.Hosts = append(w.topology.Hosts, n.Host)
	}
	if conf != nil {
		addCorosync(&w.topology, conf)
	}
}

func (n *node) read(ctx context.Context, t module.Target) error {
	conn, err := t.Conn(ctx, n.Name)
	if err != nil {
		return err
	}
	answers, err := frame.Ask(ctx, conn, nodeProbe())
	if err != nil {
		return err
	}
	n.stopped = answers.Get("daemon").RC != 0
	if words := strings.Fields(string(answers.Get("login").Text)); len(words) == 4 {
		n.Controller, n.Login = address(words[0]), netip.AddrPortFrom(address(words[2]), port(words[3]))
	}
	return nil
}

// address is not valid for a name, which counts as unknown.
func address(text string) netip.Addr {
	a, _ := netip.ParseAddr(text)
	return a.Unmap().WithZone("")
}

// port is 0 for what is no port.
func port(text string) uint16 {
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return 0
	}
	return uint16(n)
}

// hostOf joins what a node has with what the inventory wants for it.
func hostOf(t module.Target, s pve.NodeState, conf *pve.CorosyncConf) fw.Host {
	h := fw.Host{Name: s.Host, Links: map[int]netip.Addr{}}
	declared, _ := t.Site().Host(s.Host)
	h.Address = address(declared.Address)
	if i := slices.IndexFunc(s.HostnameAddrs, netip.Addr.IsGlobalUnicast); i >= 0 {
		h.Address = s.HostnameAddrs[i]
	}
	if declared.Node != nil {
		for i, link := range declared.Node.Links {
			h.Links[i] = link.Address
		}
	}
	if conf != nil {
		member, _ := conf.Node(s.Host)
		for link, text := range member.Links {
			h.Links[link] = address(text)
		}
	}
	if len(h.Links) == 0 {
		h.Links[0] = h.Address
	}
	for _, i := range s.Interfaces {
		h.Interfaces = append(h.Interfaces, i.Name)
		for _, a := range i.Addrs {
			if a.Addr().IsGlobalUnicast() {
				h.Addresses = append(h.Addresses, fw.Address{Prefix: a, Interface: i.Name})
			}
		}
	}
	return h
}

func addCorosync(t *fw.Topology, conf *pve.CorosyncConf) {
	t.LinkPorts = map[int]int{}
	if totem := conf.Root.Sub("totem"); totem != nil {
		for _, s := range totem.Sections {
			if own := port(s.Get("mcastport")); own != 0 {
				t.LinkPorts[int(port(s.Get("linknumber")))] = int(own)
			}
		}
	}
	if conf.Device != nil {
		own := port(conf.Root.Sub("quorum").Sub("device").Sub("net").Get("port"))
		t.QDevice = netip.AddrPortFrom(address(conf.Device.Host), cmp.Or(own, fw.QDevicePort))
	}
}

// networks finds those of Ceph and of migration, after the earlier tasks.
func networks(files texts, earlier []module.Planned) (t fw.Topology) {
	conf, datacenter := ceph.ParseConf([]byte(files[cephFile])), pve.ParseDatacenter([]byte(files[datacenterFile]))
	cephs, migration := conf.PublicNetwork+" "+conf.ClusterNetwork, datacenter["migration"]
	for _, p := range earlier {
		after, _ := p.After.(map[string]any)
		switch text, set := after["migration"].(string); {
		case p.Module == "datacenter" && set:
			migration = text
		case p.Module == "ceph_init":
			cephs += fmt.Sprint(" ", after["network"], " ", after["cluster_network"])
		case p.Module == "qdevice" && p.Action != module.Delete:
			t.QDevice = netip.AddrPortFrom(netip.Addr{}, fw.QDevicePort)
		}
	}
	t.Ceph, t.Migration = prefixes(cephs), prefixes(config.ParseProperties(migration, "type")["network"])
	return t
}

func prefixes(text string) (list []netip.Prefix) {
	for word := range strings.FieldsSeq(strings.NewReplacer(",", " ", ";", " ").Replace(text)) {
		if p, err := netip.ParsePrefix(word); err == nil && !slices.Contains(list, p.Masked()) {
			list = append(list, p.Masked())
		}
	}
	return list
}
