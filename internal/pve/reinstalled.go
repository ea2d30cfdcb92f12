package pve

import (
	"fmt"
	"slices"
	"strings"
)

// reinstalled tells a new installation of a listed node from a join that was interrupted after its first half. A node
// gets its certificate only at the end of a join (pve-cluster, Cluster/Setup.pm, finish_join).
func reinstalled(node NodeState, members []NodeState) bool {
	clustered := node.Conf != nil || node.LocalConf != nil || node.Authkey
	if node.Err != nil || clustered {
		return false
	}
	certified := slices.ContainsFunc(members, func(m NodeState) bool { return slices.Contains(m.Certs, node.Hostname) })
	if !certified && len(GuestIDsOn(node.Hostname, members)) == 0 {
		return false
	}
	// pvecm delnode leaves the certificate behind, so a later join of that name may have been interrupted.
	return !beganJoin(node, members)
}

// beganJoin reports whether the members authorize the root key of this installation, which is the first step of a join.
func beganJoin(node NodeState, members []NodeState) bool {
	own := keysOf(node.Hostname, []byte(strings.Join(node.AuthorizedKeys, "\n")))
	for _, key := range own {
		if !slices.ContainsFunc(members, func(m NodeState) bool { return slices.Contains(m.AuthorizedKeys, key) }) {
			return false
		}
	}
	return len(own) > 0
}

// GuestIDsOn lists the guests that the members have configured on a node.
func GuestIDsOn(node string, members []NodeState) (ids []string) {
	for _, m := range members {
		for _, g := range m.Guests {
			if g.Node == node {
				ids = append(ids, g.ID)
			}
		}
		if len(m.Guests) > 0 {
			break
		}
	}
	return ids
}

func classifyReinstalled(cluster string, node NodeState, members []NodeState) JoinState {
	s := JoinState{
		Phase: PhaseReinstalled,
		Saw:   fmt.Sprintf("%s was a member of %q and has been reinstalled", node.Hostname, cluster),
		Look:  "on a member: pvecm nodes; ls -R /etc/pve/nodes/" + node.Hostname,
	}
	if ids := GuestIDsOn(node.Hostname, members); len(ids) > 0 {
		s.Saw += "; guests that are still configured on it: " + strings.Join(ids, ", ")
	}
	replace := "run pxrun apply replace_node --arg node=" + node.Host
	switch {
	case SeenBy(members)(node.Hostname):
		s.Saw = fmt.Sprintf("%s is a new installation, but the members of %q see a node of that name online", node.Host, cluster)
		s.Remedy = "power the old machine off and wait a minute, or correct the node's address in the inventory"
	case !anyWritable(members):
		s.Saw += "; the other members have no quorum, so the node cannot join"
		s.Remedy = fmt.Sprintf("bring offline members back. If no other member is offline, and the old machine is permanently off, "+
			"run pvecm expected %d on %s; then apply the runbook with node_join", presentVotes(members[0]), members[0].Host)
	case NewestConf(members).Device != nil:
		s.Saw += "; joining does not restore the node's QDevice certificates"
		s.Remedy = replace
	default:
		s.Remedy = replace + "; if the cluster has no Ceph, a node_join task can also join the node again"
		s.Resumable = true
	}
	return s
}

func presentVotes(member NodeState) int {
	if member.Quorum == nil {
		return 1
	}
	return member.Quorum.Total
}
