package pve

import (
	"cmp"
	"slices"
)

// Quorum is the number of votes that a partition needs when so many are expected: more than half.
func Quorum(expected int) int { return expected/2 + 1 }

// Voter is a node with its votes.
type Voter struct {
	Name   string `json:"name"`
	Votes  int    `json:"votes"`
	Online bool   `json:"online"`
}

// Ballot is who may vote in a cluster and who is there to do it. All that is online is taken to be in one partition.
type Ballot struct {
	Nodes []Voter
	// Device is the number of votes of the QDevice, 0 without one. It votes with the nodes while DeviceOnline.
	Device       int
	DeviceOnline bool
	// twoNode is corosync's option two_node, which counts only for a Pair.
	twoNode bool
	// mayStall says that a node that starts alone may get no quorum, whatever its votes are.
	mayStall bool
}

// BallotOf counts the votes that a corosync.conf gives out. online says which nodes are there.
func BallotOf(conf *CorosyncConf, online func(name string) bool, deviceOnline bool) Ballot {
	b := Ballot{twoNode: conf.Root.Sub("quorum").Get("two_node") == "1"}
	b.mayStall = mayStallAtStart(conf)
	for _, n := range conf.Nodes {
		b.Nodes = append(b.Nodes, Voter{Name: n.Name, Votes: n.Votes, Online: online(n.Name)})
	}
	if d := conf.Device; d != nil {
		b.Device, b.DeviceOnline = d.Votes, deviceOnline
		if d.Algorithm == "lms" && d.Votes == 0 {
			// The last man standing outvotes the other nodes together with the device alone.
			b.Device = max(len(conf.Nodes)-1, 0)
		}
	}
	return b
}

// mayStallAtStart reports whether corosync may wait for all nodes, or has conflicting options. A running corosync
// tolerates such a conflict, but at its next start it exits or drops two_node (votequorum.c, votequorum_readconfig).
func mayStallAtStart(conf *CorosyncConf) bool {
	quorum := conf.Root.Sub("quorum")
	isOn := func(option string) bool { return quorum.Get(option) != "" && quorum.Get(option) != "0" }
	excludedByDevice := []string{"two_node", "auto_tie_breaker", "last_man_standing", "allow_downscale"}
	switch {
	case conf.Device != nil && slices.ContainsFunc(excludedByDevice, isOn):
		return true
	case isOn("auto_tie_breaker") && (isOn("two_node") || isOn("last_man_standing")):
		return true
	case quorum.Get("wait_for_all") != "":
		return isOn("wait_for_all")
	}
	return isOn("two_node") || (conf.Device != nil && conf.Device.Algorithm == "lms")
}

// Expected is the number of all votes, of absent nodes and the device too.
func (b Ballot) Expected() int {
	sum := b.Device
	for _, n := range b.Nodes {
		sum += n.Votes
	}
	return sum
}

// Total is the number of votes that are there. A device alone has none: it votes with a node.
func (b Ballot) Total() int {
	sum, anyone := 0, false
	for _, n := range b.Nodes {
		if n.Online {
			sum, anyone = sum+n.Votes, true
		}
	}
	if anyone && b.DeviceOnline {
		sum += b.Device
	}
	return sum
}

// Quorum is the number of votes that are needed.
func (b Ballot) Quorum() int {
	if b.twoNode && b.Pair() {
		return 1
	}
	return Quorum(b.Expected())
}

// Quorate reports whether the votes that are there suffice.
func (b Ballot) Quorate() bool { return b.Total() >= b.Quorum() }

// Without is the ballot after these nodes went away. Expected votes do not fall when a node fails.
func (b Ballot) Without(names ...string) Ballot {
	out := b
	out.Nodes = slices.Clone(b.Nodes)
	for i := range out.Nodes {
		if slices.Contains(names, out.Nodes[i].Name) {
			out.Nodes[i].Online = false
		}
	}
	return out
}

// Bearable is how many more nodes may fail, whichever they are, before quorum is lost. -1 means that it is lost.
func (b Ballot) Bearable() int {
	if !b.Quorate() {
		return -1
	}
	// The worst case is that the nodes with the most votes fail first.
	online := slices.DeleteFunc(slices.Clone(b.Nodes), func(v Voter) bool { return !v.Online })
	slices.SortStableFunc(online, func(x, y Voter) int { return cmp.Compare(y.Votes, x.Votes) })
	rest := b
	for i, v := range online {
		rest = rest.Without(v.Name)
		if !rest.Quorate() {
			return i
		}
	}
	return len(online)
}

// Pair reports whether the cluster is two nodes without a QDevice.
func (b Ballot) Pair() bool { return len(b.Nodes) == 2 && b.Device == 0 }

// Remedy says how to get more votes. Proxmox VE supports a QDevice only for an even number of nodes.
func (b Ballot) Remedy() string {
	offline := slices.ContainsFunc(b.Nodes, func(v Voter) bool { return !v.Online })
	deviceFits := b.Device == 0 && len(b.Nodes)%2 == 0
	switch {
	case offline && deviceFits:
		return "bring the offline nodes online, or set up a QDevice"
	case offline:
		return "bring the offline nodes online"
	case deviceFits:
		return "add a node or a QDevice"
	case b.Device > 0 && !b.DeviceOnline:
		return "bring the QDevice back"
	}
	return "add a node, or give each node one vote"
}

// RestartsAlone reports whether a node is the only one that is online, and regains quorum by itself after a reboot.
// Expected votes that were lowered with "pvecm expected" do not survive a reboot, so they do not count.
func (b Ballot) RestartsAlone(name string) bool {
	alone := !slices.ContainsFunc(b.Nodes, func(v Voter) bool { return v.Online != (v.Name == name) })
	return alone && b.Quorate() && !b.mayStall
}

// QuorumLossCost is what it means to take one node of a Pair down.
const QuorumLossCost = "while one node is down, the other has no quorum: its guests keep running, but /etc/pve is " +
	"read-only, no guest can start, backups fail, and logins to the web interface may fail"
