package rolling

import (
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
)

// Situation is all that a proof rests on.
type Situation struct {
	// Site is the cluster with its guests. The nodes that are to take guests must have been asked (Site.ReadNodes): one that
	// was not is no target.
	Site *guest.Site
	// Ballot is who votes. DeviceOnline is true only for a QDevice that is alive and votes.
	Ballot pve.Ballot
	// Servers are the guests that the cluster depends on. Accepted says which harms of their outage do not count.
	Servers  infra.Servers
	Accepted checks.Policy
	// Apart selects the guests that stop one at a time, and stay apart.
	Apart Apart
	// Withdrawn selects the guests that a gate's before script takes out of their service, even if they migrate live.
	Withdrawn Apart
	// Ceph is nil on a cluster without.
	Ceph *Ceph
	// Nodes are those that the run goes over and that are not done yet. Other nodes of the site take guests and stay as they are.
	Nodes []Node
	// Done are nodes that the run is through with; they need not be among Nodes.
	Done []string
	// DoneSites has the site of each node that is done, and not among Nodes. Such nodes still count for a Limit in percent.
	DoneSites []string
	// Away are nodes of the run that are out right now, Failed those whose state is not known: both take no guests and are
	// counted as nodes that do not vote.
	Away, Failed []string
	// Drained are nodes that a drain has taken out of service and that are not released yet, with or without HA. They take no
	// guests and go first; those that the run does not go over count as out. Nodes that are Done are in service.
	Drained []string
	// Tolerated are nodes that may be out without the run's doing: they do not count against its number.
	Tolerated []string
	// Held are the tolerated nodes whose maintenance no drain has enabled. No release ends it.
	Held []string
	// Spares are the nodes that the run skips because they are switched off.
	Spares []string
	// Absent names the problems of the nodes that are down or do not answer.
	Absent   map[string]checks.Problem
	Policies Policies
	Return   Return
	// Settings has an entry for every node of the run if their drains differ, and is empty otherwise.
	Settings map[string]Settings
	// Displaced maps guests that an earlier drain has moved to the node they came from, which is not released yet.
	Displaced map[int]string
	// Loads are what those nodes ran before that drain.
	Loads map[string]guest.Load
	// Suspended are guests, by id, that an earlier drain has set to the HA state "ignored". Their HA rules still hold, so they do not move.
	Suspended []int
	// DisabledRules maps the HA rules that an earlier drain has disabled to the drained node. They apply again when that node is back.
	DisabledRules map[string]string
	// Max is how many nodes may be out at once, Canary how many of those that are yet to go go alone. Nodes that are offline or
	// in maintenance without the run's doing count among those that are out, failed ones do not.
	Max    Limit
	Canary int
	// Reserve is kept free on every node, beside what Node.ReserveBytes keeps.
	Reserve Reserve
	// Own is where pxrun itself runs.
	Own Own
	// Preconditions are what Proxmox VE itself says of a machine's migration from where it is now, by id. What it refuses is
	// refused.
	Preconditions map[int]guest.Preconditions
	// Space is what is free on the storages of nodes, in bytes: by node, then by storage. What is not in it is not checked.
	Space map[string]map[string]int64
	// Scheduler is how the HA manager chooses nodes: basic (""), static or dynamic, of crs in datacenter.cfg.
	Scheduler string
	Speeds    Speeds
	// Pack has guests packed rather than spread, as a proof found it necessary (Proof.Packed).
	Pack bool
	// Overcommit lets nodes take more memory than they have.
	Overcommit bool
	// DeferStops says that guests that cannot move keep running until their node restarts, if it does.
	DeferStops bool
	// Only, unless it is nil, has the guests that must move once or restart. No node goes down, so the others may stay.
	Only map[int]bool
	// Rollback says that the run repairs its nodes. An HA guest that may be unable to return does not block that.
	Rollback bool
	// QuorumLoss lets one of two nodes without a QDevice go.
	QuorumLoss bool
	// Soak has the first node proved with guests; nil does not.
	Soak *Soak
	// Favor maps a node to the one that gets a VM and a container of it if it can, as in Proof.Favor.
	Favor map[string]string
	// Unstartable are the guests, by ID, that are known not to start again. No policy that stops them is offered.
	Unstartable map[int]module.Diagnosis
	// Stays says, by ID, whether a container with the policy Auto stays on its node. Prove decides about those that are missing.
	// If Stays is nil, all containers migrate.
	Stays map[int]bool
	// ejected are the VMs whose CD drives the simulation treats as empty, and pruned the guests whose snapshots it ignores.
	ejected, pruned map[int]bool
	// lead are the nodes that go first where the order is free, and leadWhy the reason.
	lead    []string
	leadWhy string
	// thrifty chooses targets by how few guests migrate twice, rather than by the memory that is left.
	thrifty bool
	// hasty does without the costly search for room: the simulation is one of several tries.
	hasty bool
}

// Node is a node that the run goes over.
type Node struct {
	Name string
	Work Work
	// Idle is why nothing is to be done here; "" if something is.
	Idle string
	// Site is the place that it stands in, for limits by site.
	Site string
	// Canary says that it is to go first. Among such nodes, the one with the lower Rank does.
	Canary bool
	Rank   int
	// ReserveBytes of memory are not for guests here: the ARC of ZFS, say.
	ReserveBytes int64
	// BootSeconds is how long the machine takes to come back; 0 is not known.
	BootSeconds float64
}

// Work is what is done on a node.
type Work struct {
	Packages int
	// Unsure says that how many packages there are is known later; Packages is then the least.
	Unsure        bool
	DownloadBytes int64
	Reboot        Need
	// Manual says that a person works on the node, for an unknown time.
	Manual bool
	// Why is the reason for the reboot.
	Why string
	// InPlace says that the node keeps its guests. MayStay says that this is decided when its packages are known.
	InPlace, MayStay bool
	// KeepsGuests says that the drain is only needed against HA's watchdog, which is not armed on the node.
	KeepsGuests bool
	// Drain is why guests leave although the node may not reboot; "" if nobody has asked.
	Drain string
	// Ceph says that its daemons there get a new version.
	Ceph bool
	// QEMU and Manager are the versions of pve-qemu-kvm and pve-manager afterwards; "" is not known, and then counts as newer
	// than all that is known of any node if Packages is not 0.
	QEMU, Manager string
	// Server is that of qemu-server; "" if it is not known.
	Server string
	// OldVMs says that the turn only serves to give VMs the installed QEMU.
	OldVMs bool `json:"old_vms,omitempty"`
}

// Need says whether something has to be.
type Need string

// The needs. Nothing said is perhaps.
const (
	No      Need = "no"
	Yes     Need = "yes"
	Perhaps Need = "perhaps"
)

// Ceph is what is known of Ceph.
type Ceph struct {
	// Unknown says why nothing is known; then no node may go that is part of it.
	Unknown string
	// Unhealthy are the problems of Ceph that nothing excuses. Each stops every node.
	Unhealthy []Block
	// Monitors are the nodes with a monitor in the monitor map, Quorum those whose monitor is in the quorum.
	Monitors, Quorum []string
	// OSDs are the OSDs by node.
	OSDs map[string][]int
	// Stop are the answers of `ceph osd ok-to-stop` (and mon ok-to-stop) as they were read. A set of nodes with OSDs or a
	// monitor may go only if an answer covers all of them; what was not asked counts as no.
	Stop []StopAnswer
	// StopRemedy is the advice if Ceph refuses a stop; "" if no lasting cause is known.
	StopRemedy string
	// Manager is the node of the active manager daemon.
	Manager string
	// Warnings are worth knowing and stop nothing: pools with size = min_size and the like.
	Warnings []string
}

// StopAnswer is what Ceph says of stopping all daemons of some nodes at once.
type StopAnswer struct {
	// Unanswered says that the question has failed or timed out.
	Unanswered bool

	Nodes []string
	OK    bool
	Said  string
}

// Policy is what is done with a running guest of a node that is emptied.
type Policy string

// The policies.
const (
	Auto             Policy = "auto"               // the way with the least downtime; see auto.go
	Migrate          Policy = "migrate"            // to another node while it runs, or not at all
	MigrateWithDisks Policy = "migrate_with_disks" // the same, local disks may be copied over the network
	Shutdown         Policy = "shutdown"           // it is shut down and started when the node is back
	RestartContainer Policy = "restart_container"  // a container is shut down, moved and started
	Leave            Policy = "leave"              // it stays, and goes down and up with the node
	Refuse           Policy = "block"              // the node is not begun as long as it runs there
)

// Policies say what is done with which guest. For a guest of which nothing is said: it moves live if it can, and if not, what
// Default says, or Containers for a container. What is said of a tag or a guest is done even if it could move live. A guest
// counts before its tags, of several tags the first in the alphabet, and Default ("" is block) last.
type Policies struct {
	Default, Containers Policy
	Tags                map[string]Policy
	Guests              map[int]Policy
	// IgnoreOptions is guest.Options.Ignore.
	IgnoreOptions []string
	// Permanent says that the node does not come back. Auto then stops no guest, and no advice does.
	Permanent bool
	// NoSuccessor says that no other machine takes the node's place either, so no guest returns.
	NoSuccessor bool
}

// Return says which guests come home when their node is back. Guests under HA come back by themselves, whatever it says.
type Return string

// The ways.
const (
	ReturnNever    Return = "never" // ""
	ReturnMoved    Return = "moved"
	ReturnBalanced Return = "balanced" // only from nodes that are fuller than the home would be
)

// Limit is how many nodes may be out at once.
type Limit struct {
	// Count is a number, Percent a share of the run's nodes, rounded down; one node may always go. If both are 0, it is one.
	Count, Percent int
	// PerSite applies it to the nodes of each site by itself.
	PerSite bool
}

// Reserve is memory that is kept free on a node: the larger of both.
type Reserve struct {
	Bytes   int64
	Percent int
}

// Own is where pxrun itself runs.
type Own struct {
	// Node is the node on which it runs as a program, Guest the guest in which it does.
	Node  string
	Guest int
	// Container says that the guest is one. Node is then the node that it runs on.
	Container bool
	// Obstacle is why the run could not continue after a restart of that machine; "" if it could.
	Obstacle string
	// Allow lets its own node be drained in spite of an obstacle.
	Allow bool
}

// Speeds are what times are reckoned from; 0 stands for what is usual.
type Speeds struct {
	// Network is what goes between nodes, of one node at a time, Each the most that goes of one guest; 0 is without limit.
	Network, Each guest.Speed
	// Download is what comes from package mirrors; 0 with packages that are fetched already.
	Download guest.Speed
	// Limit is the time after which a migration is cancelled; 0 is no limit.
	Limit time.Duration
	// Workers is how many guests move at once from a node; 0 is max_workers of the datacenter, 4 if that is not set.
	Workers int
	// PackageSeconds is what a package takes to be installed, BootSeconds what a node needs to come back, ShutdownSeconds what
	// a guest needs to shut down, SettleSeconds what Ceph needs to be clean again, SoakSeconds the pause after each node.
	PackageSeconds, BootSeconds, ShutdownSeconds, SettleSeconds, SoakSeconds float64
}
