package provision

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// home is a node that a lost guest belongs on.
type home struct {
	node string
	// fixed says that neither HA nor a missing device leads the guest elsewhere, and only that nothing does.
	fixed, only bool
}

// homes are the nodes that the guest belongs on, the surest first. The config in a backup does not name its node.
func (c *candidate) homes(all *catalog) []home {
	if was := c.approved(); was != nil && was.Predicted == "" && slices.Contains(c.nodes, was.Host) {
		return []home{{node: was.Host, fixed: true, only: true}}
	}
	begun, _ := c.Guest(c.ID)
	homes := []home{{node: begun.Node, fixed: true}, {node: string(c.Node), fixed: true}}
	if len(c.nodes) > 1 {
		homes = append(homes, home{node: c.nodeWithUSB(all)}, home{node: c.nodeOfBackup(all)})
	}
	for _, name := range c.t.Cluster().Nodes {
		if host, _ := c.t.Site().Host(name); host.Node != nil && slices.Contains(host.Node.Guests, c.ID) {
			homes = append(homes, home{node: name})
		}
	}
	return lists.Filter(homes, func(h home) bool { return h.node != "" })
}

// nodeOfBackup is the node that the backup's notes or its log name; "" if they name none.
func (c *candidate) nodeOfBackup(all *catalog) string {
	if node := storage.NodeInNotes(c.backup.Notes, c.archived.Name, c.nodes); node != "" {
		return node
	}
	conn, err := c.t.Conn(c.ctx, all.nodes[c.backup.Volume][0])
	if err != nil {
		return ""
	}
	source, _, _ := c.storage(storageOf(c.backup))
	return storage.NodeInLog(storage.ReadBackupLog(c.ctx, conn, source, c.backup), c.nodes)
}

var usbID = lazy.Compile(`^(?:0x)?([0-9a-f]{4}):(?:0x)?([0-9a-f]{4})$`)

const hasUSB = `for d in /sys/bus/usb/devices/*; do
	if grep -qsx "$1" "$d/idVendor" && grep -qsx "$2" "$d/idProduct"; then exit 0; fi
done
exit 1`

// nodeWithUSB is the one node with the devices that the guest names by vendor and product; else "". A port or a PCI
// address proves nothing, since other nodes have other devices there.
func (c *candidate) nodeWithUSB(all *catalog) string {
	if len(c.archived.Devices) == 0 {
		return ""
	}
	text, _ := all.config(c.ctx, c.t, c.gate, c.backup) // foreseeRestore reports an error
	archived, _ := guestconf.Archived(c.kind, text)
	nodes := c.nodes
	for _, key := range c.archived.Devices {
		id := usbID.FindStringSubmatch(strings.ToLower(config.ParseProperties(archived.Next[key], "host")["host"]))
		if id == nil {
			continue
		}
		nodes = lists.Filter(nodes, func(node string) bool {
			host := &nodeHost{planning: c.planning, node: c.capacityOf(c.nodes).nodes[node]}
			return host.Holds(hasUSB, id[1], id[2])
		})
	}
	if len(nodes) != 1 {
		return ""
	}
	return nodes[0]
}
