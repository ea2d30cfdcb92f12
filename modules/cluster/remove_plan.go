package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// removal is what planning to remove a node sees, and decides on without any I/O.
type removal struct {
	args    nodeRemoveArgs
	cluster string
	members []pve.NodeState   // those that stay
	conf    *pve.CorosyncConf // the newest
	listed  bool              // the node is in it
	addrs   []string          // the node's addresses, where they are known
	life    lifeSigns
	left    []pve.Leftover
	// allGuests are those of the whole cluster. They are read only while the node is listed.
	allGuests []guest.Guest
}

// viewRemoval takes from the states of the others what concerns a node.
func viewRemoval(args nodeRemoveArgs, cluster string, states []pve.NodeState) *removal {
	v := &removal{args: args, cluster: cluster}
	v.members = slices.DeleteFunc(pve.MembersOf(states, cluster), func(m pve.NodeState) bool { return m.Hostname == args.Node })
	v.conf = pve.NewestConf(v.members)
	entry, listed := v.conf.Node(args.Node)
	v.listed = listed
	resolved := entry
	if listed {
		resolved, _ = v.conf.Resolved(v.members...).Node(args.Node)
	}
	add := func(addr string) {
		if addr != "" {
			v.addrs = lists.AppendNew(v.addrs, addr)
		}
	}
	for _, n := range entry.LinkNumbers() {
		add(entry.Links[n])
		add(resolved.Links[n])
	}
	for _, m := range v.members {
		if member, ok := m.Members.Member(args.Node); ok {
			add(member.IP)
		}
	}
	return v
}

// unreachable returns why nodes could not be read that the others see online: they may hide anything.
func (v *removal) unreachable(states []pve.NodeState) error {
	var errs []error
	for _, s := range states {
		if s.Err != nil && (v.conf == nil || v.online(s.Host)) {
			errs = append(errs, s.Err)
		}
	}
	return errors.Join(errs...)
}

// others are the names of the nodes that stay.
func (v *removal) others() []string {
	return slices.DeleteFunc(v.conf.Names(), func(name string) bool { return name == v.args.Node })
}

func (v *removal) online(name string) bool { return pve.SeenBy(pve.Witnesses(v.members))(name) }

// actor is the member by which the node is removed.
func (v *removal) actor() (pve.NodeState, bool) {
	return lists.Find(v.members, pve.NodeState.IsQuorate)
}

// ballot counts the votes of a cluster of these nodes.
func (v *removal) ballot(names []string) pve.Ballot {
	b := pve.BallotOf(v.conf, v.online, slices.ContainsFunc(v.members, pve.NodeState.HasDeviceVote))
	b.Nodes = slices.DeleteFunc(b.Nodes, func(n pve.Voter) bool { return !slices.Contains(names, n.Name) })
	return b
}

// gate refuses unless the node is off, holds nothing, and the others can do without it (reference §3.9, §14).
func (v *removal) gate() module.Refusals {
	var out module.Refusals
	node := v.args.Node
	refuse := func(host, saw, want, look, fix string) {
		out = append(out, &module.Refusal{Host: host, Gate: "remove " + node, Saw: saw, Want: want, Look: look, Fix: fix})
	}
	if _, ok := v.actor(); !ok {
		refuse("", "no reachable member is quorate", "quorum without "+node, "pvecm status", "bring the offline nodes back online; pxrun never lowers the expected votes")
		return out
	}
	var seen []string
	for _, m := range v.members {
		if m.Members.Online(node) {
			seen = append(seen, m.Host)
		}
		for _, f := range memberFindings(m, v.conf, nil, "guests") {
			if f.Check != pve.CheckQuorum { // the actor has quorum
				f.Want = "members that respond, with the same configuration"
				out = append(out, refusalOf("remove "+node, f))
			}
		}
	}
	switch alive := v.alive(); {
	case len(seen) > 0:
		refuse(node, node+" is online, seen by "+strings.Join(seen, ", "),
			"a node that is permanently powered off (first drain the node, and remove its Ceph daemons and replication jobs)", "cat /etc/pve/.members",
			"power off the node first: removing a running node stops its corosync, and the cluster may lose quorum. "+
				"If the node serves a storage, move that data before the power-off")
	case alive != nil:
		out = append(out, alive)
	}
	if guests := v.guests(); len(guests) > 0 {
		refuse(node, "the node has "+guestsText(guests), "no guests, because their configuration is removed with the node", "grep -l . /etc/pve/nodes/"+node+"/*/*.conf",
			"start the node and migrate the guests. If the node has failed and the disks are stored elsewhere, move each configuration file manually")
	}
	for _, name := range v.others() {
		if v.conf.Device != nil && !v.online(name) {
			refuse("", name+" is offline too, and a QDevice is configured", "every other node online, because pvecm must change the QDevice on each node",
				"pvecm nodes", "bring "+name+" back online first")
		}
	}
	if rest := v.ballot(v.others()); !rest.Quorate() {
		refuse("", fmt.Sprintf("without %s, only %d of %d votes would remain, but quorum requires %d", node, rest.Total(), rest.Expected(), rest.Quorum()),
			"quorum after the removal", "pvecm status", "bring the offline nodes back online first")
	}
	return out
}

func (v *removal) guests() []pve.Guest {
	for _, m := range v.members {
		var guests []pve.Guest
		for _, g := range m.Guests {
			if g.Node == v.args.Node {
				guests = append(guests, g)
			}
		}
		if len(guests) > 0 {
			return guests
		}
	}
	return nil
}

// replicaLoss is the Final of the node's removal, or "" if every replicated guest keeps a replica. That includes the node's own
// guests: a job changes its direction when the drain or HA moves its guest to the job's target.
func (v *removal) replicaLoss() string {
	var losing []string
	for _, g := range v.allGuests {
		jobs := lists.Filter(g.Jobs, func(j guest.Job) bool { return !j.Disabled && j.Removing == "" })
		if len(jobs) == 1 && slices.Contains([]string{g.Node, jobs[0].Source, jobs[0].Target}, v.args.Node) {
			losing = append(losing, g.String())
		}
	}
	if len(losing) == 0 {
		return ""
	}
	return fmt.Sprintf("the removal of %s from the cluster, which leaves no replica of %s", v.args.Node, strings.Join(losing, ", "))
}

// deviceSteps take a QDevice off after the node and put it back where the number of nodes allows it. It cannot be taken
// off before: pvecm does that only while every node is online, and this one is off.
func (v *removal) deviceSteps(actor string) []deviceStep {
	noted, even := noteOf(v.members), len(v.others())%2 == 0
	device := noted
	var steps []deviceStep
	if d := v.conf.Device; d != nil {
		if !v.listed && noted == "" {
			return nil // not this removal's matter
		}
		device = d.Host
		steps = append(steps, deviceStep{kind: stepDeviceOff, host: actor, device: device})
	}
	switch {
	case device == "":
		return nil
	case even:
		return append(steps, deviceStep{kind: stepDeviceOn, host: actor, device: device})
	}
	return append(steps, deviceStep{kind: stepForget, host: actor})
}
