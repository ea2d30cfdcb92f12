package rolling

import (
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// Proof is how a run would go, and what stands against it.
type Proof struct {
	// Order are the nodes in the order in which they go, Skipped those on which nothing is to be done.
	Order   []string  `json:"order"`
	Skipped []Skipped `json:"skipped,omitempty"`
	// ReleaseOnly are nodes that an earlier run has left out of service with nothing else to do. They go before Order.
	ReleaseOnly []string `json:"release_only,omitempty"`
	// Next are those that may begin right now beside the ones that are away; Why says why none may.
	Next   []string `json:"next"`
	Why    string   `json:"why,omitempty"`
	Rounds []Round  `json:"rounds"`
	// Retry is set if Why may pass before any node is back.
	Retry bool `json:"-"`
	// Packed says that guests had to be packed rather than spread for all of them to fit.
	Packed bool `json:"packed,omitempty"`
	// Trials prove the first node with guests. Favor is set if that needs other targets than the usual ones.
	Trials []CanaryTest      `json:"trials,omitempty"`
	Favor  map[string]string `json:"-"`
	// Stays is Situation.Stays with the decisions of this simulation.
	Stays map[int]bool `json:"-"`
	// displaced counts the guests that do not return to their node.
	displaced int
	// thrifty is that of the Situation.
	thrifty bool
	// Blocks stand against the run. Nothing does if there are none.
	Blocks   []Block  `json:"blocks,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	// Needless are the policies and replicas that cause avoidable downtime or delay.
	Needless []pve.Finding `json:"-"`
	// Overlong are the migrations whose estimate exceeds their time limit. ReviewMoveLimits sets them.
	Overlong []pve.Finding `json:"-"`
	// MayChange says what may be otherwise when it comes to it.
	MayChange []string `json:"may_change,omitempty"`
	// Moves counts migrations of guests, those home among them; Again is how often a guest leaves a node that it was put on
	// before; Stops counts guests that stop.
	Moves   int     `json:"moves"`
	Again   int     `json:"moves_again"`
	Stops   int     `json:"stops"`
	Seconds float64 `json:"duration_seconds"`
	// LosesQuorum says that one of two nodes is left without quorum, as the admin has allowed.
	LosesQuorum bool `json:"-"`
}

// Skipped is a node on which nothing is to be done.
type Skipped struct {
	Node string `json:"node"`
	Why  string `json:"why"`
}

// Round is a number of nodes that are out at the same time: one, mostly.
type Round struct {
	Nodes []string `json:"nodes"`
	Steps []Step   `json:"steps"`
	// Why is the reason why no more nodes go at once.
	Why   string `json:"why_no_more,omitempty"`
	Votes Votes  `json:"votes"`
	Ceph  string `json:"ceph,omitempty"`
	// Headroom is the memory that is left on each node that is there while these are away, by name. Least is the smallest.
	Headroom []Headroom `json:"headroom"`
	Least    Headroom   `json:"least_headroom"`
	Seconds  float64    `json:"duration_seconds"`
}

// Votes are the votes while the nodes of a round are away.
type Votes struct {
	Left   int `json:"left"`
	Needed int `json:"needed"`
	// Device is how many of those left are the QDevice's.
	Device int `json:"device,omitempty"`
}

// Headroom is what a node has left beside its reserve and the configured memory of its running guests. It is negative on one
// that has promised more than it has.
type Headroom struct {
	Node  string `json:"node"`
	Bytes int64  `json:"bytes"`
}

// Step is what happens to one node.
type Step struct {
	Node string `json:"node"`
	// Why says why it goes now.
	Why string `json:"why"`
	// Work is what is done on it.
	Work     string  `json:"work"`
	Reboot   Need    `json:"reboot"`
	Guests   []Plan  `json:"guests"`         // every guest that is on it by then, by id
	Home     []Plan  `json:"home,omitempty"` // those that come back
	Phases   []Phase `json:"phases"`
	Seconds  float64 `json:"duration_seconds"`
	MoveOuts int     `json:"moves_out"`
	Stops    int     `json:"stops"`
	Blocked  int     `json:"blocked"`
	// InPlace says that the node is not drained.
	InPlace bool `json:"in_place,omitempty"`
}

// Phase is a part of a step and about how long it takes.
type Phase struct {
	Name    string  `json:"name"` // drain, upgrade, reboot, verify, release
	Seconds float64 `json:"duration_seconds"`
}

// Fate is what happens to a guest.
type Fate string

// The fates.
const (
	Moves   Fate = "moves"   // to another node
	StopsIt Fate = "stops"   // it is shut down, and started when the node is back
	Stays   Fate = "stays"   // it does not run, or it is left by policy
	Blocked Fate = "blocked" // it cannot move, and may not stop
)

// Plan is what happens to one guest, and why.
type Plan struct {
	ID    int        `json:"id"`
	Kind  guest.Kind `json:"kind"`
	Name  string     `json:"name,omitempty"`
	Guest string     `json:"guest"` // for people: vm 100 (web01)
	From  string     `json:"from"`
	To    string     `json:"to,omitempty"`
	Fate  Fate       `json:"fate"`
	// Way is how it moves; ByHA that the HA manager decides where, To being what it is expected to choose.
	Way  guest.Way `json:"way,omitempty"`
	ByHA bool      `json:"by_ha,omitempty"`
	// Policy is what was said of the guest, or what was done for lack of that.
	Policy Policy `json:"policy,omitempty"`
	// Why is the reason for the target, or for what else happens to it.
	Why         string `json:"why"`
	MemoryBytes int64  `json:"memory_bytes"` // configured
	RAMBytes    int64  `json:"ram_bytes,omitempty"`
	DiskBytes   int64  `json:"disk_bytes,omitempty"`
	// Seconds is about how long the move takes, Downtime how long the guest does not answer.
	Seconds  float64 `json:"duration_seconds,omitempty"`
	Downtime float64 `json:"downtime_seconds,omitempty"`
	// Deferred says that it runs on while packages are installed, and that Policy applies only if its node restarts.
	Deferred bool `json:"deferred,omitempty"`
	// SlowToMigrate says that the container could migrate, and stays because that at least halves its downtime.
	SlowToMigrate bool `json:"slow_to_migrate,omitempty"`
	// KeepsRunning says that the guest is stopped or restarted only if HA becomes active on its node before the installation.
	KeepsRunning bool `json:"keeps_running,omitempty"`
	// StaysDown says that the guest stops and is known not to start again. Downtime is then 0.
	StaysDown bool `json:"stays_down,omitempty"`
	// DisablesRules are the HA rules that leave the guest no target, and that are disabled until its node is back.
	DisablesRules []string `json:"disables_rules,omitempty"`
	// Locked is the lock that holds it now, and that is waited for.
	Locked string `json:"locked,omitempty"`
	// Notes are worth knowing.
	Notes []string `json:"notes,omitempty"`
	// Again says that it was put on this node by the run itself.
	Again bool `json:"again,omitempty"`
	// Blocks say why it cannot move.
	Blocks []Block `json:"blocks,omitempty"`
}

// Options are what a move by a policy may do. Memory is not in them.
func (p Policy) Options() guest.Options {
	return guest.Options{LocalDisks: p == MigrateWithDisks || p == Auto, Restart: p == RestartContainer || p == Auto}
}

// Options are what the guest's move may do.
func (p Plan) Options() guest.Options { return p.Policy.Options() }

// restarts reports whether the guest is a container that migrates.
func (p Plan) restarts() bool { return p.Fate == Moves && p.Way == guest.Restart }

// Gate names what a block is about.
type Gate string

// The gates.
const (
	VotesGate   Gate = "votes"
	CephGate    Gate = "ceph"
	MemoryGate  Gate = "memory"
	GuestGate   Gate = "guest"
	SingleGate  Gate = "single node" // guests have no other node to go to
	HAGate      Gate = "ha"
	ServerGate  Gate = "infrastructure"
	OwnGate     Gate = "own"
	AwayGate    Gate = "away" // too many nodes are out already
	UnknownGate Gate = "unknown"
)

// Block stands against the run: what is the case, what would have to be, how to look for oneself, how to go on.
type Block struct {
	Gate  Gate   `json:"gate"`
	Node  string `json:"node,omitempty"`  // in whose step
	Guest string `json:"guest,omitempty"` // "vm 100 (web01)"
	// Problem is the name of the problem, where it does not follow from the fields above. See Name.
	Problem string `json:"problem,omitempty"`
	// Code is guest.Code for what keeps a guest from moving.
	Code     guest.Code        `json:"code,omitempty"`
	Saw      string            `json:"saw"`
	Want     string            `json:"want"`
	Look     string            `json:"look,omitempty"`
	Fix      string            `json:"fix,omitempty"` // a remedy
	Override permit.Permission `json:"override,omitzero"`
	// Advice repeats Fix as a value, if Fix names arguments of the task.
	Advice permit.Permission `json:"-"`
	// ShortBytes and ShortVotes are how much is missing.
	ShortBytes int64 `json:"short_bytes,omitempty"`
	ShortVotes int   `json:"short_votes,omitempty"`

	// moveBy and stayBy are the policies for its guest that lift it, until leaving.block adds them to Override.
	moveBy, stayBy Policy
	// stay is the part of Override that keeps the guest on its node.
	stay permit.Permission
	// auto is the setting of Auto that lifts it.
	auto permit.Permission
	// id is the ID of Guest.
	id int
	// stops are the guests that Override stops, in a block that concerns several guests.
	stops []int
	// drive is guest.Reason.Drive.
	drive string
	// temporary says that the block may end when all nodes are in service and have the same versions.
	temporary bool
	// unreadTarget says that a node that could not be read might take the guest.
	unreadTarget bool
}

func (b Block) String() string {
	where := ""
	if b.Node != "" {
		where = b.Node + ": "
	}
	if b.Guest != "" {
		where += b.Guest + ": "
	}
	return where + b.Saw
}

// Holds reports whether nothing stands against the run.
func (p Proof) Holds() bool { return len(p.Blocks) == 0 }

// Against are the blocks that stand against a node's turn: its own, and those that stand against all.
func (p Proof) Against(node string) (out []Block) {
	for _, b := range p.Blocks {
		if b.Node == "" || b.Node == node {
			out = append(out, b)
		}
	}
	return out
}

// Takes is about how many seconds each node takes.
func (p Proof) Takes() map[string]float64 {
	out := map[string]float64{}
	for _, s := range p.Steps() {
		out[s.Node] = s.Seconds
	}
	return out
}
