package flows

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/config"
	fw "github.com/pxrun/pxrun/internal/pve/firewall"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// The intents that matter here, beside members.Network, pve.LinkEdit and []pve.DatacenterDiff.
type (
	// Written is the new text of a file of the firewall.
	Written struct{ Path, Text string }
	// Arbiter is the address of a new QDevice.
	Arbiter string
)

// Reading is what has been read of a cluster.
type Reading struct {
	// Host is the node that has the Files.
	Host   string
	Files  Files
	States []pve.NodeState
	Logins map[string]*fw.Login
	// Ahead also counts what is only declared: the inventory's nodes and links, and pending SDN.
	Ahead bool
}

// Foresee is the cluster as the earlier tasks leave it. It includes nodes that do not answer.
func (r Reading) Foresee(t module.Target) (s fw.State, err error) {
	files := Files{}
	maps.Copy(files, r.Files)
	earlier := forecast.Of(t)
	for p := range earlier.All() {
		if file, ok := forecast.Value[Written](p); ok {
			files[file.Path] = file.Text
		} else if p.Does(forecast.CallsAPI) {
			editByAPI(files, p)
		}
	}
	s.Cluster, s.Nodes, s.Uses = fw.Parse(fw.Cluster, files[ClusterFile]), map[string]fw.File{}, uses(files, earlier)
	s.Storages = r.storages(earlier)
	conf := r.conf()
	names := r.members(conf, earlier)
	for _, state := range members.ForeseeNetwork(t, slices.Clone(r.States)) {
		if r.Ahead || slices.Contains(names, state.Host) {
			s.Hosts = append(s.Hosts, r.host(t, state, conf))
			s.Nodes[state.Host] = fw.Parse(fw.Node, files[NodeFile(state.Host)])
		}
	}
	addCorosync(&s.Topology, conf, earlier)
	s.SDN, err = r.SDN(earlier)
	return s, err
}

// shareEntry matches the server, the mount point and the type of a share in fstab.
var shareEntry = lazy.Compile(`(?m)^\s*(?://)?([^#\s/]+?):?/\S*\s+(\S+)\s+(nfs|cifs)`)

// storages are the cluster's storages after the earlier tasks. The host's own shares count too, since they may hold
// directory storages and bind mounts.
func (r Reading) storages(earlier forecast.Earlier) []config.Section {
	all := storage.ParseStorages([]byte(r.Files[storageFile]))
	for c, s := range forecast.Each[forecast.Storage](earlier) {
		if c.Action == module.Create {
			all = append(all, config.Section{ID: s.ID, Type: s.Options["type"]})
		}
		all = forecast.Edited(all, s.ID, c.Action, s.Options)
	}
	for _, m := range shareEntry.FindAllStringSubmatch(r.Files[fstab], -1) {
		all = append(all, config.Section{ID: m[2], Type: m[3], Values: map[string]string{"server": m[1], "nodes": r.Host}})
	}
	return all
}

// conf is nil if the host is in no cluster.
func (r Reading) conf() *pve.CorosyncConf {
	for _, s := range r.States {
		if all := pve.MembersOf(r.States, s.ClusterName()); s.Host == r.Host && len(all) > 0 {
			return pve.NewestConf(all).Resolved(all...)
		}
	}
	return nil
}

// members are the nodes that share the host's files.
func (r Reading) members(conf *pve.CorosyncConf, earlier forecast.Earlier) []string {
	joining := earlier.Members()
	switch {
	case conf != nil:
		return append(joining, conf.Names()...)
	case slices.Contains(joining, r.Host):
		return joining
	}
	return []string{r.Host}
}

// host joins what a node has with what the inventory wants for it.
func (r Reading) host(t module.Target, s pve.NodeState, conf *pve.CorosyncConf) fw.Host {
	declared, _ := t.Site().Host(s.Host)
	h := fw.Host{Name: s.Host, Address: address(declared.Address), Links: map[int]netip.Addr{}, Login: r.Logins[s.Host]}
	if _, moves := members.PlannedNetwork(t, s.Host); moves && h.Login != nil && s.HasAddress(h.Address) &&
		!s.HasAddress(h.Login.To.Addr()) {
		h.Login = &fw.Login{From: h.Login.From, To: netip.AddrPortFrom(h.Address, h.Login.To.Port())}
	}
	if global, ok := lists.Find(s.HostnameAddrs, netip.Addr.IsGlobalUnicast); ok {
		h.Address = global
	}
	member, isMember := conf.Node(s.Host)
	if declared.Node != nil && (r.Ahead || !isMember) {
		for i, link := range declared.Node.Links {
			h.Links[i] = link.Address
		}
	}
	for link, text := range member.Links {
		h.Links[link] = address(text)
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

func addCorosync(t *fw.Topology, conf *pve.CorosyncConf, earlier forecast.Earlier) {
	t.LinkPorts = map[int]int{}
	if conf != nil && conf.Root.Sub("totem") != nil {
		for _, s := range conf.Root.Sub("totem").Sections {
			if own := port(s.Get("mcastport")); own != 0 {
				t.LinkPorts[int(port(s.Get("linknumber")))] = int(own)
			}
		}
	}
	if conf != nil && conf.Device != nil {
		own := port(conf.Root.Sub("quorum").Sub("device").Sub("net").Get("port"))
		t.QDevice = netip.AddrPortFrom(address(conf.Device.Host), cmp.Or(own, fw.QDevicePort))
	}
	if host, ok := forecast.Last[Arbiter](earlier); ok {
		t.QDevice = netip.AddrPortFrom(address(string(host)), fw.QDevicePort)
	}
	for _, intent := range forecast.Each[pve.LinkEdit](earlier) {
		for _, h := range t.Hosts {
			if text, has := intent.Addrs[h.Name]; has {
				h.Links[intent.Link] = address(text)
			} else if len(intent.Addrs) == 0 {
				delete(h.Links, intent.Link)
			}
		}
	}
}

// uses are the settings of Ceph, migration and replication. Replication without settings follows migration.
func uses(files Files, earlier forecast.Earlier) map[string]fw.Use {
	conf, datacenter := ceph.ParseConf([]byte(files[cephFile])), pve.ParseDatacenter([]byte(files[datacenterFile]))
	cephs := conf.PublicNetwork + " " + conf.ClusterNetwork
	for _, diffs := range forecast.Each[[]pve.DatacenterDiff](earlier) {
		for _, d := range diffs {
			datacenter[d.Option] = d.Want
		}
	}
	for _, networks := range forecast.Each[forecast.CephNetworks](earlier) {
		cephs += " " + strings.Join(networks, " ")
	}
	if datacenter["migration"] == "" && config.Bool(cmp.Or(datacenter["migration_unsecure"], "0")) {
		datacenter["migration"] = "insecure"
	}
	first, last := conf.DaemonPorts()
	all := map[string]fw.Use{fw.Ceph: {Networks: prefixes(cephs), Daemons: fw.Ports{First: first, Last: last}}}
	for _, name := range []string{fw.Migration, fw.Replication} {
		if parts := config.ParseProperties(datacenter[name], "type"); len(parts) > 0 || name == fw.Migration {
			all[name] = fw.Use{Networks: prefixes(parts["network"]), Insecure: parts["type"] == "insecure"}
		}
	}
	return all
}

// SDN is the running configuration after the earlier tasks, and with Ahead also the pending one.
func (r Reading) SDN(earlier forecast.Earlier) ([]fw.SDN, error) {
	running, err := fw.ParseRunningSDN(r.Files[runningSDN])
	if err != nil {
		return nil, fmt.Errorf("%s: %w", runningSDN, err)
	}
	pending := fw.SDN{}
	for _, kind := range fw.SDNKinds {
		pending.ReadSections(kind, r.Files["/etc/pve/sdn/"+kind+".cfg"])
	}
	for p := range earlier.All() {
		if p.Does(forecast.AppliesSDN) {
			running = maps.Clone(pending)
		}
		if path, isSDN := strings.CutPrefix(p.Path().API, "/cluster/sdn/"); isSDN {
			editSDN(pending, path, p)
		}
	}
	if r.Ahead {
		return []fw.SDN{running, pending}, nil
	}
	return []fw.SDN{running}, nil
}

// editSDN makes the change of an object, whose path is below /cluster/sdn.
func editSDN(s fw.SDN, path string, c forecast.Change) {
	var key string
	switch parts := strings.Split(path, "/"); {
	case len(parts) == 2:
		key = path
	case len(parts) > 2 && parts[0] == "fabrics": // fabric/ID or node/FABRIC/NODE
		key = "fabrics/" + strings.Join(parts[2:], "_")
	default:
		return
	}
	fields, _ := forecast.Value[forecast.Fields](c)
	for name, value := range fields {
		s.Set(key, map[string]any{name: value})
	}
	if c.Action == module.Delete {
		delete(s, key)
	}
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

func prefixes(text string) (list []netip.Prefix) {
	for word := range strings.FieldsSeq(strings.NewReplacer(",", " ", ";", " ").Replace(text)) {
		if p, err := netip.ParsePrefix(word); err == nil {
			list = lists.AppendNew(list, p.Masked())
		}
	}
	return list
}
