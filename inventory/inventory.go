// Package inventory holds what a site's files say exists: clusters and their nodes, other hosts, groups, and how each
// is reached. It is plain data: package runbooks reads it from HCL, and nothing here connects to anything.
package inventory

import (
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/zclconf/go-cty/cty"
)

// Site is everything that a set of files declares.
type Site struct {
	Clusters []*Cluster
	// Hosts are all hosts, nodes of clusters included, in the files' order. Names are unique over the site.
	Hosts  []Host
	Groups []Group
	// Vars are the values of the variable blocks.
	Vars map[string]cty.Value

	positions map[string]int // in Hosts, by name; see IndexHosts
}

// Cluster is a Proxmox VE cluster as it is wanted.
type Cluster struct {
	Name  string
	Nodes []string // host names in the files' order
	SSH   SSH      // defaults for its nodes
	Range diag.Range
	// Infrastructure lists by guest ID what the cluster gets from a guest, such as "qdevice" or "storage:tank".
	Infrastructure map[int][]string `json:",omitempty"`
}

// Group is a named list of hosts.
type Group struct {
	Name  string
	Hosts []string
	Vars  map[string]cty.Value
	Range diag.Range
	// Tag is set if the group selects guests by a tag. Hosts has them only in a command that uses the group.
	Tag string `json:",omitempty"`
}

// Host is one machine that pxrun can reach.
type Host struct {
	Name    string
	Address string // IP address or DNS name to connect to
	Cluster string // "" for a host that is no cluster node
	Groups  []string
	Node    *Node // set for cluster nodes
	SSH     SSH   // effective settings: host over cluster over site defaults
	Vars    map[string]cty.Value
	Range   diag.Range
	// PreviousAddress is tried when nothing answers at Address: the host has yet to move.
	PreviousAddress string
	// Guest is set for a VM or container. Its Address is empty: its node is asked for it.
	Guest *Guest
}

// Guest says which VM or container a host is.
type Guest struct {
	Cluster string
	ID      int
}

// Node is what is particular to a cluster node.
type Node struct {
	// Links are the corosync addresses, link 0 first. Empty means: one link on the address.
	Links []Link
	// ID is the corosync node id; 0 lets Proxmox choose the lowest free one.
	ID int
	// Votes is the number of quorum votes.
	Votes int
	OSDs  []OSD
	Lab   Lab
	// BMC is the node's management controller; nil if the site declares none.
	BMC *BMC `json:",omitempty"`
	// Guests are the IDs of the guests that a recovery brings back to the node.
	Guests []int `json:",omitempty"`
	// Running are those of them that usually run; nil if the site does not say.
	Running []int `json:",omitzero"`
}

// BMC is a management controller that speaks IPMI.
type BMC struct {
	Address netip.Addr
	User    string
	// Password is empty if its secret could not be read.
	Password secret.String
	// Interface is lanplus or lan.
	Interface string
	// Via is the host that runs ipmitool; "" for another node of the cluster.
	Via string
	// PowerCycle allows one power cycle of a node whose new kernel hangs.
	PowerCycle bool
}

// Lab describes the machine that stands for a node in a lab. What is zero follows from the site's tasks.
type Lab struct {
	CPUs, MemoryMiB, StorageGiB int
	// Has, unless it is nil, names all that the machine may have of what tasks take as given.
	Has []string
}

// Link is one corosync link of a node. Priority is knet_link_priority: in passive mode the connected link with the
// highest number carries the traffic (reference §3.1); it is one value per link of the cluster.
type Link struct {
	Address  netip.Addr
	Priority int
}

// OSD is a disk meant for Ceph, named by its /dev/disk/by-id path.
type OSD struct {
	Device, DBDevice, WALDevice string
	Class                       string
	// Wipe permits to wipe what lies on the disk now: the word that a plan prints for it. "" permits nothing.
	Wipe string
}

var wipeWord = lazy.Compile(`^[a-z0-9]+-[0-9a-f]{8}$`)

// WipeWord reports whether a text has the form of a permission to wipe a disk.
func WipeWord(text string) bool { return wipeWord.MatchString(text) }

// HostKeyPolicy says what to do with a host key that is not known yet. A key that differs from the known one is
// refused under every policy.
type HostKeyPolicy string

// The policies.
const (
	HostKeysStrict    HostKeyPolicy = "strict"
	HostKeysAcceptNew HostKeyPolicy = "accept_new"
)

// SSH says how to log in to a host. Zero values mean: agent, then ssh_config, then OpenSSH's defaults.
type SSH struct {
	User           string
	Port           int
	IdentityFiles  []string
	Certificate    string
	Password       secret.String
	Passphrase     secret.String
	HostKeys       HostKeyPolicy
	HostKey        string // one public key line "ssh-ed25519 AAAA…" that the host must show
	KnownHosts     []string
	Jump           []string // names of hosts or user@host:port, nearest first
	Become         Become
	ConnectTimeout time.Duration
	// Sessions caps the sessions that are open at once on the connection; 0 means 4 (sshd frees its MaxSessions late).
	Sessions int
	// NoConfig ignores ~/.ssh/config for this host.
	NoConfig bool
}

// Become says how to turn the login user into root.
type Become struct {
	Method   string // "" or "sudo"
	Password secret.String
}

// IndexHosts makes Host take constant time. Host stays correct without it, and if Hosts changes afterwards.
func (s *Site) IndexHosts() {
	s.positions = make(map[string]int, len(s.Hosts))
	for i := range s.Hosts {
		s.positions[s.Hosts[i].Name] = i
	}
}

// Host returns the host of a name.
func (s *Site) Host(name string) (Host, bool) {
	if i, ok := s.positions[name]; ok && i < len(s.Hosts) && s.Hosts[i].Name == name {
		return s.Hosts[i], true
	}
	i := slices.IndexFunc(s.Hosts, func(h Host) bool { return h.Name == name })
	if i < 0 {
		return Host{}, false
	}
	return s.Hosts[i], true
}

// Cluster returns the cluster of a name.
func (s *Site) Cluster(name string) (*Cluster, bool) {
	i := slices.IndexFunc(s.Clusters, func(c *Cluster) bool { return c.Name == name })
	if i < 0 {
		return nil, false
	}
	return s.Clusters[i], true
}

// Place is the host's address, or which guest it is.
func (h Host) Place() string {
	if h.Guest != nil && h.Address == "" {
		return "guest " + strconv.Itoa(h.Guest.ID)
	}
	return h.Address
}
