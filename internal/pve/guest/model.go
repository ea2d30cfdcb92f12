package guest

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// Kind is what a guest is.
type Kind string

// The kinds, by their names in the HA manager.
const (
	VM Kind = "vm" // a virtual machine: qm
	CT Kind = "ct" // a container: pct
)

// Tool is the program that manages guests of the kind.
func (k Kind) Tool() string {
	if k == CT {
		return "pct"
	}
	return "qm"
}

// API is the kind's name in paths of the API.
func (k Kind) API() string {
	if k == CT {
		return "lxc"
	}
	return "qemu"
}

// Guest is a virtual machine or a container as its config has it.
type Guest struct {
	ID   int
	Kind Kind
	// Node is where the config lies: in whose hands the guest is.
	Node string
	Name string
	Tags []string
	Pool string
	// Lock is what holds the guest: backup, migrate, snapshot …; "" if nothing does.
	Lock     string
	Template bool
	OnBoot   bool
	Startup  Startup
	// Unfinished says that its notes have the Mark.
	Unfinished bool
	// MissingData lists the slots that the backup of an Unfinished guest lacks. The guest waits for a person to start it.
	MissingData string `json:",omitempty"`
	// Memory is the configured maximum in bytes, Cores all virtual processors.
	Memory int64
	Cores  int
	// CPU is the type of the virtual processors; "" is Proxmox's default, which runs everywhere.
	CPU string
	// Machine is a VM's option of that name.
	Machine string
	// UUID is the identity that a machine sees as that of its board, in lower case; "" for containers.
	UUID string
	// HasUID says that its option meta has a uid: see Versions.DropsUID.
	HasUID bool `json:",omitempty"`
	// MACs are the hardware addresses of a container, in lower case.
	MACs    []string
	Cards   []Card
	Bridges []string
	Volumes []Volume
	// Devices are local devices that keep a machine on its node; Mapped are those that a resource mapping provides.
	Devices   []string
	Mapped    []Device
	Snapshots []string
	// Pending are the options that the guest's next start changes or deletes.
	Pending []string
	// PendingMapped are the mapped devices that these changes add.
	PendingMapped []Device `json:"-"`
	// Ties are what its other options ask of a node. Emulated says that a VM runs without KVM.
	Ties     []Tie
	Emulated bool
	// Clipboard says that the clipboard is VNC's, which old machines cannot take along.
	Clipboard bool
	Jobs      []Job
	Managed   Managed
	// Status is what the cluster last heard: running, stopped, paused …, up to ten seconds old; "" when it has heard nothing for
	// five minutes.
	Status string
}

// Mark is the line in a guest's description that says that pxrun is creating it. The call that creates the guest writes it,
// and the last call removes it. With the ID in it, a clone does not inherit its meaning.
func Mark(id int) string { return fmt.Sprintf("pxrun has not finished creating guest %d.", id) }

// MissingDataNote ends the line of the Mark if the guest was restored without the data of some slots.
func MissingDataNote(slots string) string { return " Its backup lacks " + slots + "." }

// MissingDataForm matches a MissingDataNote, and captures the slots.
const MissingDataForm = ` Its backup lacks ([a-z0-9, ]+)\.`

// FinishFirst says how to go on with a guest that is Unfinished.
const FinishFirst = "first apply the task that creates the guest. If the guest is already complete, remove pxrun's line from its notes instead"

// SID is the guest's name in the HA manager: "vm:100".
func (g Guest) SID() string { return string(g.Kind) + ":" + strconv.Itoa(g.ID) }

// Named is a guest of which only what the HA state has is known.
func Named(g ha.Guest) Guest {
	kind, number, _ := strings.Cut(g.SID, ":")
	id, _ := strconv.Atoi(number) // no guest has the ID 0
	return Guest{ID: id, Kind: Kind(kind), Node: g.Node, Name: g.Name}
}

// String names the guest for people: vm 100 (web01).
func (g Guest) String() string {
	if g.Name == "" {
		return fmt.Sprintf("%s %d", g.Kind, g.ID)
	}
	return fmt.Sprintf("%s %d (%s)", g.Kind, g.ID, g.Name)
}

// Volume is a place where a guest keeps data.
type Volume struct {
	Key string // scsi0, rootfs, mp0, unused0
	// File is the volume's id, or the path of a device or folder of the node.
	File, Storage string
	Size          int64 // bytes, as the config has it; 0 if it does not
	CDROM         bool
	CloudInit     bool
	Unused        bool
	// Snapshot is the first snapshot that needs the volume; "" if none does. Detached ones are of snapshots only.
	Snapshot string
	Detached bool
	// Declared mount points are said to be there on all nodes.
	Declared  bool
	Replicate bool
	// NotBackedUp is a volume of a storage that vzdump skips.
	NotBackedUp bool
	Format      string
	// Option is the whole value of a VM's drive.
	Option string
}

// Name is the volume's name without its folder and format: vm-100-disk-0.
func (v Volume) Name() string {
	_, name, _ := strings.Cut(v.File, ":")
	name = name[strings.LastIndexByte(name, '/')+1:]
	name, _, _ = strings.Cut(name, ".")
	return name
}

// WithoutSnapshots returns the guest as it would be after the removal of its snapshots.
func (g Guest) WithoutSnapshots() Guest {
	g.Snapshots, g.Volumes = nil, lists.Filter(g.Volumes, func(v Volume) bool { return !v.Detached })
	for i := range g.Volumes {
		g.Volumes[i].Snapshot = ""
	}
	return g
}

// Device is a device that a resource mapping provides.
type Device struct{ Key, Mapping string }

// Job is a replication job.
type Job = storage.Job

// Managed is what the HA manager does with a guest.
type Managed struct {
	// State is the requested state; "" is a guest that is not under HA.
	State string
	// Service is what the CRM says: its state, where it is and where it goes. Known is false before its first round.
	Service ha.Service
	Known   bool
}

// ByHA reports whether the HA manager decides where the guest runs. One that it is told to ignore is its own.
func (g Guest) ByHA() bool { return g.Managed.State != "" && g.Managed.State != "ignored" }

// Autostarts reports whether Proxmox VE starts the guest when its node boots. It removes a backup's lock first, and resumes a VM that was
// suspended to disk (pve-manager 8.4 to 9.2.11, API2/Nodes.pm, startall).
func (g Guest) Autostarts() bool {
	return g.OnBoot && !g.Template && !g.ByHA() && (g.Lock == "" || g.Lock == "backup" || g.Lock == "suspended")
}

// Node is what a node says of itself.
type Node struct {
	Name string
	// Running are the guests whose processes exist on the node, those that wait for a migration included.
	Running map[int]Kind
	// Memory and Swap are what the node has, Available what could be used now, in bytes.
	Memory, Swap, Available int64
	// OSDs are the OSDs of Ceph that run there, OSDMemory what the biggest of them takes, ARC what the cache of ZFS does.
	OSDs           int
	OSDMemory, ARC int64
	// Kept is what of its memory is not for guests, in bytes.
	Kept int64
	// Addrs are its addresses on interfaces that are up.
	Addrs []netip.Addr
	// Speeds are those of its network links in Mbit/s, by address.
	Speeds        map[netip.Addr]int64
	Vendor, Model string // of the processors
	Flags         map[string]bool
	// Arch is X86 or ARM; "" if it is not known.
	Arch string
	// CPUs is their number; -1 if it could not be read.
	CPUs int
	// Files are those that exist of the files that guests need, a few with their content; nil if none was asked for.
	Files         map[string]string
	FilesErr      error
	MTUs          map[string]int // by interface
	Interfaces    []string
	QEMU, Manager string // versions of the packages pve-qemu-kvm and pve-manager
	Server        string // of qemu-server
	HAManager     string // and of pve-ha-manager
	// StockSSHD says that its sshd is known to have no limits on forwarding.
	StockSSHD bool
	Err       error

	// NotUnderstood is the unread output that has not been accepted.
	NotUnderstood forms.List

	// Configured are the words of the iface lines in /etc/network; empty if they could not be read.
	Configured []string

	// privateBridges are the bridges without an uplink, each with the node's addresses on it.
	privateBridges map[string][]netip.Addr
	ovs            ovsFailure

	storageVersion string            // of the package storageLibrary
	encryption     map[string]string // that property of the ZFS datasets; empty if none is encrypted

	merged    int64           // bytes that KSM saves
	signature string          // family and model number of the processors
	qemuFlags map[string]bool // by flagKey; empty if unknown
	// Ahead is the outcome of the caller's own commands (see frame.Ask).
	Ahead frame.Ahead `json:"-"`
}

// Site is the guests of a cluster and all that decides whether they can move.
type Site struct {
	// PolicyOwners is the text of PolicyOwnersFile. If there is one, Configs is the output of ConfigsCommand.
	PolicyOwners, Configs string
	// NotUnderstood is the unread output of the node From.
	NotUnderstood forms.List

	From     string
	Now      time.Time
	Quorate  bool
	Guests   []Guest // by id
	Storages []config.Section
	Members  *pve.Members
	HA       *ha.State
	// Machines are the machine types that VMs run with, as far as ReadMachines has asked.
	Machines map[int]string
	// MigrationNetwork and MigrationType are of datacenter.cfg; "" is the nodes' own network and secure.
	MigrationNetwork, MigrationType string
	MaxWorkers                      int
	// TagStyle and NextID are tag-style and next-id of datacenter.cfg.
	TagStyle, NextID string
	// MigrationLimit is how many KiB a second a migration may take; 0 is without limit.
	MigrationLimit int
	// Scheduler is how the HA manager chooses nodes: basic (""), static or dynamic.
	Scheduler string
	// AutoRebalance is crs: ha-auto-rebalance.
	AutoRebalance bool
	// Space is what is free on the storages of nodes, in bytes: by node, then by storage.
	Space map[string]map[string]int64
	// Mappings are the nodes that have a mapped device, by kind and name: "pci/gpu1".
	Mappings map[string][]string
	// LiveMappings are the mappings whose devices can migrate while their VM runs.
	LiveMappings map[string]bool
	Pools        map[string][]int
	// NodeBackups are the enabled backup jobs that run on one node only.
	NodeBackups []config.Section
	// Leftovers are, by node, the stray copies of volumes that must keep their names, as far as ReadLeftovers has asked.
	Leftovers map[string][]string `json:"-"`
	// Nodes are those that were asked.
	Nodes map[string]*Node
	frame.Unread
}

// Guest finds a guest by its id.
func (s *Site) Guest(id int) (Guest, bool) {
	i, ok := slices.BinarySearchFunc(s.Guests, id, func(g Guest, id int) int { return g.ID - id })
	if !ok {
		return Guest{}, false
	}
	return s.Guests[i], true
}

// Runs reports whether a guest runs where its config lies. known is false if its node was not asked and the cluster has
// heard nothing of it.
func (s *Site) Runs(g Guest) (running, known bool) {
	if n := s.Nodes[g.Node]; n != nil && n.Err == nil {
		_, running = n.Running[g.ID]
		return running, true
	}
	return g.Status == "running" || g.Status == "paused", g.Status != "" && g.Status != "unknown"
}

// StartNodes returns the node of a guest, and those on which HA may restart the guest after that node has failed.
func (s *Site) StartNodes(g Guest) (nodes []string) {
	if g.ByHA() {
		nodes, _ = s.HA.Recovery(s.Names()).Targets(g.SID(), g.Node)
	}
	return lists.AppendNew(nodes, g.Node)
}

// Online reports whether a node is in the cluster and there.
func (s *Site) Online(node string) bool { return s.Members.Online(node) || s.standalone(node) }

func (s *Site) standalone(node string) bool {
	return s.Members != nil && s.Members.Cluster == nil && s.Members.NodeName == node
}

// Names are the nodes of the cluster.
func (s *Site) Names() []string {
	if s.Members == nil {
		return nil
	}
	if s.Members.Cluster == nil {
		return []string{s.Members.NodeName}
	}
	names := make([]string, len(s.Members.Nodes))
	for i, m := range s.Members.Nodes {
		names[i] = m.Name
	}
	return names
}

// Committed is the configured memory of all guests that run on a node, in bytes.
func (s *Site) Committed(node string) int64 {
	var sum int64
	for _, g := range s.Guests {
		if running, known := s.Runs(g); g.Node == node && (running || !known) {
			sum += g.Memory
		}
	}
	return sum
}
