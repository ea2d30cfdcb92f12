package pve

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
)

// Witnesses are the members whose view of the others counts: those that are quorate, since a node that is cut off sees
// neither the others nor the QDevice. Without quorum it is all of them.
func Witnesses(members []NodeState) []NodeState {
	if quorate := WithQuorum(members); len(quorate) > 0 {
		return quorate
	}
	return members
}

// WithQuorum are the nodes that can write to /etc/pve.
func WithQuorum(states []NodeState) []NodeState {
	return lists.Filter(states, func(s NodeState) bool { return s.Writable })
}

// IsQuorate reports whether pmxcfs and corosync both have quorum on the node. It needs the read of the votes.
func (s NodeState) IsQuorate() bool { return s.Writable && s.Quorum != nil && s.Quorum.Quorate }

// IsOffline reports whether another node that is quorate does not see a member online.
func IsOffline(name string, observers []NodeState) bool {
	return slices.ContainsFunc(observers, func(s NodeState) bool {
		return s.Err == nil && s.Writable && s.Name() != name && !s.Members.Online(name)
	})
}

// SeenBy returns a test of whether one of the nodes sees a member online.
func SeenBy(nodes []NodeState) func(name string) bool {
	return func(name string) bool {
		return slices.ContainsFunc(nodes, func(s NodeState) bool { return s.Members.Online(name) })
	}
}

// HasDeviceVote reports whether the node counts a vote of the QDevice.
func (s NodeState) HasDeviceVote() bool {
	return s.Quorum != nil && s.Quorum.Device != nil && s.Quorum.Device.Votes > 0
}

// Peers lists the nodes of a configuration that a member should see online. It is empty for a member that is not a
// witness: that member is the problem, and the witnesses report it.
func (s NodeState) Peers(members []NodeState, conf *CorosyncConf) []string {
	if !s.Writable && anyWritable(members) {
		return nil
	}
	return conf.Names()
}

// The checks of MembershipFindings.
const (
	CheckQuorum        = "quorum"
	CheckConfiguration = "configuration"
	CheckMembership    = "membership"
)

// HealthyCluster is what MembershipFindings expects.
const HealthyCluster = "every member online and quorate, with the same corosync.conf"

// MembershipFindings says what a member lacks in its own view: quorum, the newest corosync.conf, an equal local copy of that
// file, and each of the peers that it does not see online. The Subject of such a finding is the peer.
func (s NodeState) MembershipFindings(conf *CorosyncConf, peers []string) (found []Finding) {
	add := func(f Finding) {
		f.Severity, f.Node, f.Want = Critical, s.Host, HealthyCluster
		found = append(found, f)
	}
	if !s.Writable {
		add(Finding{
			Check: CheckQuorum, Fault: MembershipProblem(s.Host), Saw: "the cluster is not quorate on this node",
			Look: "pvecm status", Remedy: "bring the offline nodes back online; pxrun never lowers the expected votes",
		})
	}
	if s.Conf != nil && s.Conf.Version != conf.Version {
		add(Finding{
			Check: CheckConfiguration, Fault: checks.Problem{Check: CheckConfiguration},
			Saw:  fmt.Sprintf("corosync.conf has version %d on %s, but %d on another node", s.Conf.Version, s.Host, conf.Version),
			Look: "grep config_version /etc/pve/corosync.conf", Remedy: "restore the connection between the nodes",
		})
	}
	if s.Mounted && !s.ConfsEqual {
		add(Finding{
			Check: CheckConfiguration, Subject: localCopy, Fault: checks.Problem{Check: CheckConfiguration, Node: s.Host},
			Saw:  "/etc/corosync/corosync.conf is not the same as /etc/pve/corosync.conf",
			Look: "diff /etc/pve/corosync.conf /etc/corosync/corosync.conf", Remedy: "restart pve-cluster on this node, which copies the file from /etc/pve",
		})
	}
	for _, name := range peers {
		if !s.Members.Online(name) {
			add(Finding{
				Check: CheckMembership, Subject: name, Fault: MembershipProblem(s.Host), Saw: s.Host + " does not see " + name + " online",
				Look: "cat /etc/pve/.members", Remedy: "bring " + name + " back online, or remove it from the cluster",
			})
		}
	}
	return found
}

// Lacks is MembershipFindings for those who wait for a member. It takes a node in any state, and wants corosync's own word on quorum.
func (s NodeState) Lacks(conf *CorosyncConf, peers ...string) []string {
	switch {
	case s.Err != nil:
		return []string{s.Err.Error()}
	case s.Conf == nil || !s.Mounted:
		return []string{s.Host + ": /etc/pve shows no cluster"}
	}
	s.Writable = s.IsQuorate()
	return lists.Map(s.MembershipFindings(conf, peers), func(f Finding) string { return s.Host + ": " + strings.TrimPrefix(f.Saw, s.Host+" ") })
}

// LacksToRun is Lacks, and also wants corosync to have loaded the configuration.
func (s NodeState) LacksToRun(conf *CorosyncConf, peers ...string) []string {
	missing := s.Lacks(conf, peers...)
	if len(missing) == 0 && (s.Members == nil || s.Members.Cluster == nil || s.Members.Cluster.Version != conf.Version) {
		return []string{s.Host + ": /etc/pve/.members shows another configuration version"}
	}
	return missing
}

// PmxcfsFindings has a finding unless /etc/pve is mounted and writable, which a node needs with or without a cluster.
func (s NodeState) PmxcfsFindings() []Finding {
	f := Finding{Severity: Critical, Node: s.Host, Check: "pmxcfs", Saw: "/etc/pve is not mounted", Look: "stat /etc/pve/local; journalctl -u pve-cluster"}
	switch {
	case s.Writable:
		return nil
	case s.Mounted:
		f.Saw = "/etc/pve is mounted but not writable: the node is not quorate"
	}
	return []Finding{f}
}

// IsStaleCopy reports whether one of the MembershipFindings is about the local copy of corosync.conf, which pmxcfs renews
// after each change of the file and at each start.
func (f Finding) IsStaleCopy() bool { return f.Check == CheckConfiguration && f.Subject == localCopy }

const localCopy = "/etc/corosync/corosync.conf"
