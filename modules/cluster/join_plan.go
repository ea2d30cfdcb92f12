package cluster

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/keycopy"
)

// joining is what planning the joins sees, and decides on without any I/O.
type joining struct {
	args    nodeJoinArgs
	cluster string
	wanted  pve.Wanted
	joiners []string
	states  []pve.NodeState
	created string // the node on which an earlier task is going to make the cluster
	earlier forecast.Earlier

	returning []string
	lostKeys  map[string][]keycopy.Key // by joining node
	warnings  []string
	refuser
}

// joinRun is what a join needs while it acts.
type joinRun struct {
	args    nodeJoinArgs
	cluster string
	wanted  pve.Wanted
	// returning are the reinstalled members that the plan joins again. They are offline until then.
	returning []string
}

func (j *joining) plain() *joinRun {
	return &joinRun{args: j.args, cluster: j.cluster, wanted: j.wanted, returning: j.returning}
}

// unreachable returns why nodes that matter could not be read: joiners, and members by anyone's word.
func (j *joining) unreachable() error {
	var errs []error
	conf := pve.NewestConf(pve.MembersOf(j.states, j.cluster))
	for _, s := range j.states {
		_, listed := conf.Node(s.Host)
		if s.Err != nil && (listed || conf == nil || slices.Contains(j.joiners, s.Host)) {
			errs = append(errs, s.Err)
		}
	}
	return errors.Join(errs...)
}

// refuser collects the refusals of a plan.
type refuser struct{ refusals module.Refusals }

func (r *refuser) refuse(host, gate, saw, want, look, fix string) *module.Listed {
	return r.refusals.Add(&module.Refusal{Host: host, Gate: gate, Saw: saw, Want: want, Look: look, Fix: fix})
}

// refuseAll refuses for each finding.
func (r *refuser) refuseAll(gate string, found ...pve.Finding) {
	r.refusals = append(r.refusals, findings(found).refusals(gate)...)
}

func (j *joining) warn(format string, args ...any) {
	j.warnings = append(j.warnings, fmt.Sprintf(format, args...))
}

// decide makes the plan: joins that were cut off first, then new ones in order, the QDevice off before and on after.
func (j *joining) decide() ([]joinStep, module.Refusals) {
	members := pve.MembersOf(j.states, j.cluster)
	conf := pve.NewestConf(members)
	if conf == nil && j.created == "" {
		if others := j.elsewhere(); others != "" {
			j.refuse(others, "join cluster "+j.cluster, others+" is in another cluster", fmt.Sprintf("a cluster %q to join", j.cluster), "cat /etc/pve/corosync.conf", "")
		}
		j.refuse("", "join cluster "+j.cluster, fmt.Sprintf("no node is a member of a cluster named %q", j.cluster),
			"a cluster to join", "pvecm status", noSuchClusterFix)
		return nil, j.refusals
	}
	var unfinished, fresh []joinStep
	var offline module.Refusals
	var pending []string
	for _, name := range j.joiners {
		s, ok := stateOf(j.states, name)
		if !ok || conf == nil && name == j.created {
			continue
		}
		state := pve.ClassifyJoin(j.cluster, s, members)
		switch {
		case state.Phase == pve.PhaseMember:
		case state.Phase == pve.PhaseFresh:
			if j.mayJoin(s, members, conf) {
				fresh = append(fresh, joinStep{kind: stepJoin, host: name, phase: state.Phase, keys: s.AuthorizedKeys})
			}
		case state.Phase == pve.PhaseReinstalled && state.Resumable && j.args.resumes():
			pending = append(pending, s.Hostname)
			if j.mayJoin(s, members, conf) {
				j.returning = append(j.returning, s.Hostname)
				keys := missingKeys(s.AuthorizedKeys, j.memberKeys(members))
				unfinished = append(unfinished, joinStep{kind: stepJoin, host: name, phase: state.Phase, saw: state.Saw, keys: keys})
			}
		case state.Phase == pve.PhaseCreated && name == j.created:
		case state.Resumable && j.args.resumes() && state.Phase != pve.PhaseCreated:
			pending = append(pending, s.Hostname)
			unfinished = append(unfinished, joinStep{kind: stepJoin, host: name, phase: state.Phase, saw: state.Saw})
		default:
			f := state.Finding(name)
			f.Want = freshOrMember
			if state.Phase == pve.PhaseOffline {
				offline = append(offline, refusalOf("join "+name, f))
			} else {
				j.refuseAll("join "+name, f)
			}
		}
	}
	if len(pending) == 0 { // A join that was cut off may have cost the members their quorum, which returns when the join is finished.
		j.refusals = append(j.refusals, offline...)
	}
	if conf != nil && j.created == "" && len(unfinished)+len(fresh) > 0 {
		j.clusterReady(members, conf, pending)
	}
	if len(j.refusals) > 0 {
		return nil, j.refusals
	}
	if j.created != "" {
		why := fmt.Sprintf("cluster %q is created by an earlier task", j.cluster)
		for i := range fresh {
			fresh[i].predicted = why
			fresh[i].keys = nil // whether they are new to the cluster is known when it exists
		}
		return append(unfinished, fresh...), nil
	}
	for i := range fresh {
		fresh[i].keys = missingKeys(fresh[i].keys, j.memberKeys(members))
	}
	steps := j.withDevice(members, conf, append(unfinished, fresh...), len(fresh))
	return steps, j.refusals
}

func (j *joining) elsewhere() string {
	for _, s := range j.states {
		if name := s.ClusterName(); name != "" && name != j.cluster {
			return s.Host
		}
	}
	return ""
}

func (j *joining) memberKeys(members []pve.NodeState) []string {
	for _, m := range members {
		if len(m.AuthorizedKeys) > 0 {
			return m.AuthorizedKeys
		}
	}
	return nil
}

// clusterReady refuses unless the cluster that exists can take a node: whole, quorate, of one mind. Members whose own
// join is about to be finished excuse that they are away and that quorum is lost.
func (j *joining) clusterReady(members []pve.NodeState, conf *pve.CorosyncConf, pending []string) {
	for _, m := range members {
		for _, f := range memberFindings(m, conf, lists.Without(m.Peers(members, conf), pending...)) {
			fixedByJoin := slices.Contains(pending, m.Hostname) || f.Check == pve.CheckQuorum && len(pending) > 0 || f.IsStaleCopy()
			if !fixedByJoin {
				j.refuseAll("join nodes to "+j.cluster, f)
			}
		}
	}
}

// mayJoin refuses nodes whose join would fail halfway or lose something.
func (j *joining) mayJoin(s pve.NodeState, members []pve.NodeState, conf *pve.CorosyncConf) bool {
	before := len(j.refusals)
	gate := "join " + s.Host
	refuse := func(saw, want, look, fix string) { j.refuse(s.Host, gate, saw, want, look, fix) }
	if unread := unreadFindings(s, "guests", "addr", "packages"); len(unread) > 0 {
		j.refuseAll(gate, unread...)
		return false
	}
	found := append(identityFindings(s), freshNodeFindings(s, true)...)
	for _, f := range pve.VersionFindings(append(slices.Clone(members), s)) {
		if f.Subject == "majors" {
			found.adopt(checkRelease, "the same major release", f)
		}
	}
	j.refuseAll(gate, found...)
	if s.Quorum != nil {
		refuse("corosync is running, but the node is not in any known cluster", "a node without corosync running", "systemctl status corosync", "")
	}
	_, listed := conf.Node(s.Hostname) // a listed node keeps its votes
	if want, _ := j.wanted.Node(s.Host); want.Votes == 0 && !listed {
		// pve-cluster 9.1.6, API2/ClusterConfig.pm, addnode: quorum_votes is written only if it is not 0.
		refuse("the inventory sets votes = 0, but pvecm add does not record this value: the node would get one vote", "at least one vote", "man votequorum",
			"join the node with one vote. To remove the vote afterwards, set quorum_votes: 0 in corosync.conf and votes = 0 in the inventory")
	}
	j.linksFit(s, conf.Resolved(members...), refuse)
	return len(j.refusals) == before
}

// linksFit checks the node's links against its interfaces and the cluster's links: all that exist must be given, and no
// other.
func (j *joining) linksFit(s pve.NodeState, conf *pve.CorosyncConf, refuse func(saw, want, look, fix string)) {
	want, _ := j.wanted.Node(s.Host)
	have := len(conf.LinkNumbers())
	if conf == nil {
		creator, _ := j.wanted.Node(j.created)
		have = creator.LinkCount()
	}
	if want.Adopted == 0 && len(want.Links) != have && (len(want.Links) > 0 || have > 1) {
		refuse(fmt.Sprintf("%d corosync links in the inventory, but the cluster has %d", len(want.Links), have),
			"an address for each of the cluster's links", "corosync-cfgtool -s", "correct the links in the inventory")
	}
	if saw := misplacedLink(s, want.Links, j.memberLinks(conf)); saw != "" {
		refuse(saw, "the same network for each link number on all nodes", "ip addr; corosync-cfgtool -s on a member",
			"in the inventory, list the node's links in the same order as the cluster's links")
	}
	for i, a := range want.Links {
		if a.IsValid() {
			j.refuseAll("join "+s.Host, linkAddressFindings(s, i, a, false)...)
		}
		if conf == nil {
			continue
		}
		for _, n := range conf.Nodes {
			if other, err := netip.ParseAddr(n.Links[i]); err == nil && other.Unmap() == a && n.Name != s.Hostname {
				refuse(fmt.Sprintf("%s already has %s on link %d", n.Name, a, i), "a unique address", "cat /etc/pve/corosync.conf", "correct the links in the inventory")
			}
		}
	}
	if conf == nil || want.ID == 0 {
		return
	}
	for _, n := range conf.Nodes {
		if n.ID == want.ID && n.Name != s.Hostname {
			refuse(fmt.Sprintf("%s already has node id %d", n.Name, want.ID), "a free node id", "pvecm nodes", "choose another node ID, or omit the ID")
		}
	}
}

// withDevice puts taking the QDevice off and setting it up around the joins. Proxmox wants it off while the number of
// nodes changes. A note in pmxcfs says that it is off on purpose, so that a run after a crash puts it back.
func (j *joining) withDevice(members []pve.NodeState, conf *pve.CorosyncConf, joins []joinStep, added int) []joinStep {
	owner := hostsOf(members)[0]
	noted := noteOf(members)
	even := (len(conf.Nodes)+added)%2 == 0
	device := noted
	steps := joins
	if conf.Device != nil {
		device = conf.Device.Host
		if added == 0 {
			if noted != "" {
				steps = append(steps, joinStep{kind: stepForget, host: owner})
			}
			return steps
		}
		j.deviceFits(conf, joins, even)
		steps = append([]joinStep{{kind: stepDeviceOff, host: owner, device: device}}, joins...)
	}
	switch {
	case device == "":
		return steps
	case j.args.QDevice == "leave_off":
		j.warn("the QDevice %s is not set up again, because the task sets qdevice = \"leave_off\"", device)
	case !even:
		j.warn("with %d nodes the QDevice %s is not set up again: Proxmox VE supports a QDevice only with an even number of nodes", len(conf.Nodes)+added, device)
	default:
		return append(steps, joinStep{kind: stepDeviceOn, host: owner, device: device})
	}
	return append(steps, joinStep{kind: stepForget, host: owner})
}

// deviceFits refuses to take a QDevice off that could not be set up again.
func (j *joining) deviceFits(conf *pve.CorosyncConf, joins []joinStep, even bool) {
	if j.args.QDevice != "restore" || !even {
		return
	}
	if _, err := netip.ParseAddr(conf.Device.Host); err != nil {
		refusal := j.refuse("", "remove the QDevice", fmt.Sprintf("the QDevice host is %q", conf.Device.Host),
			"an IP address, which pvecm qdevice setup needs", "cat /etc/pve/corosync.conf", "")
		module.Offer(refusal, permit.Set("qdevice", "leave_off"))
	}
	for _, step := range joins {
		if s, ok := stateOf(j.states, step.host); ok && s.Packages["corosync-qdevice"] == "" &&
			!j.earlier.On(step.host).May(forecast.Installs|forecast.Opaque) {
			refusal := j.refuse(step.host, "remove the QDevice",
				"the package corosync-qdevice is not installed, so the QDevice could not be set up again",
				"the package on every node",
				"dpkg-query -W corosync-qdevice", "install corosync-qdevice with a \"package\" task before this task")
			module.Offer(refusal, permit.Set("qdevice", "leave_off"))
		}
	}
}
