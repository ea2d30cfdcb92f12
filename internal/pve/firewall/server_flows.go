package firewall

import (
	"cmp"
	"net"
	"net/netip"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// StoragePrefix and the ID of a storage are the name of its flows.
const StoragePrefix = "storage:"

// serverPorts are the default ports by the type of a storage or share.
var serverPorts = map[string]string{
	"nfs": "2049", "cifs": "445", "pbs": "8007", "iscsi": "3260", "iscsidirect": "3260", "zfs": "3260",
	"nvmeof": "4420", "rbd": "3300,6789", "cephfs": "3300,6789",
}

// storageFlows are a node's connections to the servers of its storages.
func (t Topology) storageFlows(h Host) (flows []Flow) {
	for _, s := range t.Storages {
		if !storage.EnabledOn(s, h.Name) {
			continue
		}
		for _, server := range config.SplitList(cmp.Or(s.Values["server"], s.Values["portal"], s.Values["portals"], s.Values["monhost"])) {
			_, port, _ := net.SplitHostPort(server)
			needed, _ := parsePorts(cmp.Or(port, s.Values["port"], serverPorts[s.Type])) // none for an unknown type
			if s.Values["monhost"] != "" {
				needed = append(needed, cephPorts) // the OSDs' addresses are unknown, so the monitor stands in for them
			}
			for _, ports := range needed {
				flows = append(flows, t.toServer(StoragePrefix+s.ID, h, storage.HostOf(server), ports)...)
			}
		}
	}
	return flows
}

// toServer has the flows of a TCP connection to an address or a name. If the server is another node, that node must also
// let the connection in.
func (t Topology) toServer(name string, from Host, server string, ports Ports) []Flow {
	dest, _ := netip.ParseAddr(server) // the address of a name is unknown
	to := lists.First(t.Hosts, func(h Host) bool { return h.holder(dest) != "" || strings.HasPrefix(server+".", h.Name+".") })
	if to.Name == from.Name || dest.IsLoopback() || server == "localhost" {
		return nil
	}
	dest = cmp.Or(dest, to.Address)
	out, in := ends(name, server, from, to, Packet{Protocol: tcp, Source: from.toward(dest).Prefix.Addr(), Dest: dest, Ports: ports})
	if to.Name == "" {
		return []Flow{out}
	}
	return []Flow{out, in}
}
