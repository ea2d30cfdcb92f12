package infra

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// Machine is a node, a guest or another host that is about to be interrupted. This file identifies it.
type Machine struct {
	// Name is the machine's part of a problem's name, and Label is its name in a sentence.
	Name, Label string
	// Cluster is the cluster of a node, or of the guest GuestID. A host may be a guest although the site does not say so.
	Cluster string
	GuestID int
	// Installs says that the machine stays up while packages are installed, which interrupts only a QDevice.
	Installs bool
	// Along are the other hosts that go down at the same time.
	Along []string
	// StaysUp says that only some guests of the node are interrupted.
	StaysUp bool
	// NeverStarts says that the guest is destroyed.
	NeverStarts bool

	// powersOff is set for a guest that Proxmox VE stops. A reboot from the inside keeps its process.
	powersOff    bool
	isController bool
	names, macs  []string
	addresses    []netip.Addr
	// dialed is the address at which pxrun reaches a host, unless it does so by dialedName.
	dialed     netip.Addr
	dialedName string

	// clients are valid if hasClientList is set.
	clients       []client
	hasClientList bool
	// tasks are those of a Backup Server.
	tasks []string
	// installations has a harm for each running package manager of pxrun's.
	installations []Harm
}

// client is the remote end of a connection to one of the machine's servicePorts.
type client struct {
	address netip.Addr
	port    uint16
}

const qnetdPort = 5403

// servicePorts are those of the QDevice, NFS, SMB, iSCSI and NVMe/TCP. Their clients stay connected.
var servicePorts = []uint16{qnetdPort, 2049, 445, 3260, 4420}

// HostMachine is a host of the site, which may be a node.
func HostMachine(h inventory.Host) Machine {
	m := Machine{Name: h.Name, Label: h.Name, Cluster: h.Cluster, names: []string{firstLabel(h.Name)}}
	if h.Guest != nil {
		m.Cluster, m.GuestID = h.Guest.Cluster, h.Guest.ID
	}
	if address, err := netip.ParseAddr(h.Address); err == nil {
		m.dialed = address.WithZone("").Unmap()
	} else if h.Address != "" {
		m.names, m.dialedName = append(m.names, firstLabel(h.Address)), h.Address
	}
	return m
}

// GuestMachine is a guest that Proxmox VE stops and starts. controllerIDs is the result of ControllerIDs.
func GuestMachine(cluster string, g guest.Guest, controllerIDs []string) Machine {
	return Machine{
		Name: fmt.Sprintf("%s%d", g.Kind, g.ID), Label: g.String(), Cluster: cluster, GuestID: g.ID,
		powersOff: true, isController: IsController(g, controllerIDs),
	}.WithGuest(g)
}

// WithGuest adds the identities of a guest that goes down with the machine.
func (m Machine) WithGuest(g guest.Guest) Machine {
	m.names = append(slices.Clip(m.names), firstLabel(g.Name))
	for _, c := range g.Cards {
		m.macs = append(slices.Clip(m.macs), c.MAC)
		m.addresses = slices.Concat(m.addresses, c.Addresses)
	}
	return m
}

// OnlyGuests returns a node without its own identities and clients, for a drain that interrupts some of its guests.
func (m Machine) OnlyGuests() Machine {
	return Machine{Name: m.Name, Label: m.Label, Cluster: m.Cluster, Along: m.Along, StaysUp: true, hasClientList: true}
}

// WithServers adds those of a node's interrupted guests that another cluster may use, and names them in the label.
func (m Machine) WithServers(guests []guest.Guest, clusters []Cluster) Machine {
	var names []string
	for _, g := range guests {
		alone := Machine{Cluster: m.Cluster}.WithGuest(g)
		if slices.ContainsFunc(clusters, func(c Cluster) bool { return c.Name != m.Cluster && c.mayUse(alone) }) {
			m, names = m.WithGuest(g), append(names, g.String())
		}
	}
	switch {
	case len(names) > 0 && m.StaysUp:
		m.Label = strings.Join(names, " or ") + " on " + m.Name
	case len(names) > 0:
		m.Label = m.Name + " with " + strings.Join(names, " and ")
	}
	return m
}

// IsNode reports whether the machine is a node of the site.
func (m Machine) IsNode() bool { return m.Cluster != "" && m.GuestID == 0 }

//go:embed machine.sh
var machineScript string

// MachineProbe asks a machine what only that machine knows.
func MachineProbe() transport.Command {
	filter := strings.Join(lists.Map(servicePorts, func(port uint16) string { return fmt.Sprint("sport = :", port) }), " or ")
	return transport.Command{Script: "# describe the machine as a server\nset -- '( " + filter + " )'\n" + machineScript, Timeout: time.Minute}
}

// WithAnswer adds the machine's answer to MachineProbe.
func (m Machine) WithAnswer(answer string) Machine {
	m.addresses, m.macs = slices.Clip(m.addresses), slices.Clip(m.macs)
	for line := range strings.Lines(answer) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch key {
		case "address":
			if address, err := netip.ParseAddr(value); err == nil && !address.IsLoopback() {
				m.addresses = append(m.addresses, address)
			}
		case "mac":
			m.macs = append(m.macs, value)
		case "client":
			m.clients = lists.AppendNew(m.clients, parseClient(strings.Fields(value))...)
		case "connections":
			m.hasClientList = true
		case "tasks":
			m.tasks = parseServerTasks(value)
		}
	}
	return m
}

// parseClient reads a line of ss: two queues, the local address and the peer.
func parseClient(words []string) []client {
	if len(words) < 4 {
		return nil
	}
	_, port := parseEndpoint(words[2])
	peer, _ := parseEndpoint(words[3])
	if !peer.IsValid() || peer.IsLoopback() || !slices.Contains(servicePorts, port) {
		return nil
	}
	return []client{{address: peer, port: port}}
}

// parseEndpoint reads ADDRESS[%INTERFACE]:PORT.
func parseEndpoint(text string) (netip.Addr, uint16) {
	if address, rest, bound := strings.Cut(text, "%"); bound {
		text = address + rest[max(strings.LastIndex(rest, ":"), 0):]
	}
	endpoint, _ := netip.ParseAddrPort(text) // the zero value is not valid
	return endpoint.Addr().Unmap(), endpoint.Port()
}

// harmlessServerTasks lose nothing in a reboot: a console, and maintenance that is repeated anyway.
var harmlessServerTasks = []string{"termproxy", "aptupdate", "logrotate"}

const unreadTasks = "unknown, because their list cannot be read"

// parseServerTasks reads the list of a Backup Server. A list that cannot be read counts as a task.
func parseServerTasks(text string) (tasks []string) {
	var listed []struct {
		Type string `json:"worker_type"`
		ID   string `json:"worker_id"`
	}
	if json.Unmarshal([]byte(text), &listed) != nil {
		return []string{unreadTasks}
	}
	for _, task := range listed {
		if !slices.Contains(harmlessServerTasks, task.Type) {
			tasks = append(tasks, strings.TrimSpace(task.Type+" "+task.ID))
		}
	}
	return tasks
}

// MayVote is false if the machine is known to have no client of a QDevice.
func (m Machine) MayVote() bool {
	return !m.hasClientList || slices.ContainsFunc(m.clients, func(c client) bool { return c.port == qnetdPort })
}

// isAt reports whether a location leads to the machine. A MAC address decides, because separate networks may use the same addresses.
func (m Machine) isAt(l Location) bool {
	switch {
	case m.dialedName != "" && strings.EqualFold(l.host, m.dialedName):
		return true
	case !l.address.IsValid():
		return slices.Contains(m.names, firstLabel(l.host))
	case l.address == m.dialed:
		return true
	case l.mac != "" && len(m.macs) > 0:
		return slices.Contains(m.macs, l.mac)
	}
	return slices.Contains(m.addresses, l.address)
}

// ControllerIDs lists the identities of the machine on which pxrun runs: the mainboard's UUID and the MAC addresses. Only the
// MAC addresses identify a container, since LXC gives it its own boot ID.
func ControllerIDs(read func(string) ([]byte, error)) (ids []string) {
	files := []string{"/sys/class/dmi/id/product_uuid"}
	devices, _ := read("/proc/net/dev") // only Linux has it
	for line := range strings.Lines(string(devices)) {
		if name, _, ok := strings.Cut(line, ":"); ok {
			files = append(files, "/sys/class/net/"+strings.TrimSpace(name)+"/address")
		}
	}
	for _, file := range files {
		if text, err := read(file); err == nil {
			ids = append(ids, strings.Fields(strings.ToLower(string(text)))...)
		}
	}
	return ids
}

// IsController reports whether pxrun runs in a guest. ids is the result of ControllerIDs.
func IsController(g guest.Guest, ids []string) bool {
	return slices.Contains(ids, g.UUID) || hasCard(g, ids)
}

func hasCard(g guest.Guest, macs []string) bool {
	return slices.ContainsFunc(g.Cards, func(c guest.Card) bool { return c.MAC != "" && slices.Contains(macs, c.MAC) })
}
