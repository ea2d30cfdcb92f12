package cluster

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/releases"
)

// The findings that only hinder a join are marked as UpgradeSafe: a running cluster gets a warning.

var raiseMaxNodes = permit.Attribute("max_nodes").After("check the network requirements for large clusters, then raise ")

// check makes every check that needs no more than the nodes' states.
func (v siteView) check(args preflightArgs) (found findings) {
	if n := len(v.states); n > args.MaxNodes {
		found.refuse(checkCount, "", fmt.Sprintf("the cluster would have %d nodes", n), fmt.Sprintf("at most %d", args.MaxNodes), "", raiseMaxNodes.String())
	}
	for i, s := range v.states {
		found = append(found, nodeFindings(s, v.hosts[i].Address)...)
	}
	for _, f := range pve.VersionFindings(v.states) {
		if f.Subject == "majors" && !args.Mixed {
			f.Severity = pve.Critical
		}
		found.adopt(checkRelease, "the same major release on all nodes", f)
	}
	found = slices.Concat(found, v.unique(), v.links(args.MinLinks), v.membership(args.For == "running"))
	for _, s := range v.states {
		found = pve.WithUnread(found, s.Host, s.NotUnderstood)
	}
	return found
}

// nodeFindings checks a node by itself. address is the one in the inventory.
func nodeFindings(s pve.NodeState, address string) findings {
	found := identityFindings(s)
	if s.UID != 0 {
		return found // much of the rest cannot be read
	}
	for _, name := range []string{"addr", "pmxcfs", "members", "guests", "conf", "localconf", "certs", "here", "quorum", "packages", "joining"} {
		if why, unread := s.Unread[name]; unread {
			found.refuse(checkRead, s.Host, fmt.Sprintf("cannot read %q: %s", name, why), "a readable node state, because an unknown state is not safe",
				"systemctl status pve-cluster; timeout 5 ls /etc/pve", "").Subject = name
		}
	}
	if !s.IsPVE() {
		return found
	}
	if s.Packages["proxmox-ve"] == "" {
		found.warn(checkRelease, s.Host, "the package proxmox-ve is not installed", "dpkg-query -W proxmox-ve", "").Subject = "proxmox-ve"
	}
	if major := pve.Major(s.Version()); releases.PVE.Of(major).Name == "" {
		want := fmt.Sprintf("a release from %d to %d", releases.PVE[0].Major, releases.PVE.Last())
		unknown := found.refuse(checkRelease, s.Host, "Proxmox VE "+s.Version(), want, "pveversion", "")
		if major > releases.PVE.Last() {
			unknown.Saw += releases.Newer
			unknown.Remedy = "update pxrun"
		}
	}
	if err := pve.CheckNodeName(s.Hostname); err != nil {
		found.refuse(checkHostname, s.Host, err.Error(), "a name that Proxmox VE accepts", "hostname", "").Subject = "invalid"
	}
	resolution := resolutionFindings(s)
	own, _ := s.HostnameAddr()
	if a, err := netip.ParseAddr(address); err == nil && a.Unmap() != own && len(resolution) == 0 {
		saw := fmt.Sprintf("%s resolves to %s on the node, but its address in the inventory is %s", s.Hostname, own, a)
		found.warn(checkHostname, s.Host, saw, "getent ahosts "+s.Hostname, "").Subject = "address"
	}
	return slices.Concat(found, resolution, s.ClockFindings(math.MaxInt64)) // offsets are judged by comparing the nodes
}

// unique checks that what must be a node's own is: cloned machines share ids and host keys.
func (v siteView) unique() (found findings) {
	const machineID, hostKey = "machine id", "SSH host key"
	owners := map[string]string{}
	for _, s := range v.states {
		check := func(what, value, look, remedy string) {
			if other, taken := owners[what+value]; taken {
				f := found.refuse(checkUnique, s.Host, fmt.Sprintf("the same %s as on %s", what, other), "a unique value on every node", look, remedy)
				f.Subject, f.UpgradeSafe = strings.ToLower(what), what == machineID || what == hostKey
			} else if value != "" {
				owners[what+value] = s.Host
			}
		}
		check("hostname", s.Hostname, "hostname", "rename one of the nodes")
		check(machineID, s.MachineID, "cat /etc/machine-id", "rm /etc/machine-id && systemd-machine-id-setup on the clone, then reboot it")
		if len(s.HostKeys) > 0 {
			check(hostKey, keyBlob(s.HostKeys[0]), "cat /etc/ssh/ssh_host_*_key.pub", "rm /etc/ssh/ssh_host_* && dpkg-reconfigure openssh-server on the clone")
		}
		if a, resolves := s.HostnameAddr(); resolves {
			check("address", a.String(), "ip addr", "change the address of one of the nodes")
		}
	}
	return found
}

// links checks the corosync links: there, on an interface that is up, as many everywhere, none twice, one MTU a link.
func (v siteView) links(least int) (found findings) {
	owner := map[netip.Addr]string{}
	mtu, mtuOf := map[int]int{}, map[int]string{}
	for i, s := range v.states {
		want, first := v.wanted.Nodes[i], v.wanted.Nodes[0]
		if want.LinkCount() < least {
			found.refuse(checkLinks, s.Host, fmt.Sprintf("the number of corosync links is %d", want.LinkCount()), fmt.Sprintf("at least %d", least),
				"", `add addresses to the "links" list in the inventory`).Fault = pve.LinkSetupProblem(s.Host, "few")
		}
		if want.LinkCount() != first.LinkCount() {
			found.refuse(checkLinks, s.Host, fmt.Sprintf("%d corosync links on this node, but %d on %s", want.LinkCount(), first.LinkCount(), first.Name),
				"the same number of links on every node", "", `set "links" for every node in the inventory`).Fault = pve.LinkSetupProblem(s.Host, "unequal")
		}
		for n, a := range want.Links {
			if !a.IsValid() {
				continue
			}
			link := v.withLastLinks(linkAddressFindings(s, n, a, true))
			if other, taken := owner[a]; taken {
				link.refuse(checkLinks, s.Host, fmt.Sprintf("link %d has the address %s, which is also used by %s", n, a, other),
					"a unique address for every link", "", "").Fault = pve.LinkSetupProblem(s.Host, fmt.Sprint("address", n))
			}
			owner[a] = s.Host
			switch iface, exists := pve.InterfaceOf(s.Interfaces, a); {
			case !exists:
			case mtuOf[n] == "":
				mtu[n], mtuOf[n] = iface.MTU, s.Host
			case iface.MTU != mtu[n]:
				f := link.refuse(checkMTU, s.Host, fmt.Sprintf("%s of link %d has MTU %d, but %s has %d", iface.Name, n, iface.MTU, mtuOf[n], mtu[n]),
					"the same MTU on all nodes of a link", "ip link", "")
				f.Fault, f.UpgradeSafe = pve.MTUProblem(s.Host, n), true // corosync has found the MTU of the path
			}
			// The site does not ask for an adopted link. The gates decide whether the cluster can do without it.
			if want.Adopted > 0 && a.String() != v.hosts[i].Address {
				link = rated(pve.Warning, link...)
			}
			found = append(found, link...)
		}
	}
	if len(v.wanted.Nodes) > 1 && len(v.wanted.Nodes[0].Links) > 0 && v.wanted.Nodes[0].LinkCount() == 1 {
		found.warn(checkLinks, "", "corosync has only one link, and quorum is lost if that link fails", "",
			"add a second link on a separate network").Fault = pve.LinkSetupProblem("", "single")
	}
	return found
}

// withLastLinks makes a dead link unacceptable if its node has no other.
func (v siteView) withLastLinks(found findings) findings {
	for i, f := range found {
		if node, _ := v.wanted.Node(f.Node); f.Check == checkLinks && node.LinkCount() < 2 {
			found[i].Fault.Level, found[i].Fault.Parts = pve.Worse, nil
		}
	}
	return found
}

// membership checks each node's place in the cluster. A running cluster needs every node as a member, unless the site is a
// single node. A cluster that forms or grows also takes fresh nodes, and joins that node_join can finish.
func (v siteView) membership(running bool) (found findings) {
	if running && pve.Standalone(v.states) {
		return nil
	}
	members := pve.MembersOf(v.states, v.cluster)
	var offline findings
	var pending []string
	for _, s := range v.states {
		j := pve.ClassifyJoin(v.cluster, s, members)
		f := j.Finding(s.Host)
		switch {
		case j.Phase == pve.PhaseMember, !running && j.Phase == pve.PhaseUnknown: // the check of the node says why it is unknown
		case running:
			if j.Phase == pve.PhaseFresh && v.joining {
				f.Remedy = "move this task to a separate runbook: the check needs a cluster that the earlier tasks have not created yet"
			} else if j.Phase == pve.PhaseFresh {
				f.Remedy = `join the node to the cluster, or declare it in a separate "cluster" block`
			}
			found.adopt(checkCluster, fmt.Sprintf("a member of %q, online and quorate", v.cluster), f)
		case j.Phase == pve.PhaseFresh:
			found = append(found, freshNodeFindings(s, len(members) > 0 || s.Host != founder(v.states[0].Host, v.states))...)
		case j.Phase == pve.PhaseOffline:
			offline.adopt(checkCluster, pve.HealthyCluster, f)
		case j.Phase == pve.PhaseOther:
			found.adopt(checkCluster, fmt.Sprintf("no cluster, or %q", v.cluster), f)
		default:
			if j.Resumable {
				pending, f.Severity = append(pending, s.Hostname), pve.Warning
			}
			if j.Phase == pve.PhaseCreated {
				f.Remedy = "a cluster_create task finishes creating the cluster"
			} else if j.Resumable && j.Phase != pve.PhaseReinstalled {
				f.Remedy = "a node_join task finishes the join"
			}
			found.adopt(checkHalf, freshOrMember, f)
		}
	}
	if len(pending) == 0 { // A join that was cut off may have cost the members their quorum, which returns when the join is finished.
		found = append(found, offline...)
	}
	if len(members) > 0 {
		found.adopt(checkCluster, pve.HealthyCluster, v.whole(members, pending)...)
	}
	return found
}

// whole checks the cluster that exists: complete, quorate, of one mind. Nodes whose join node_join will finish excuse
// that they are away.
func (v siteView) whole(members []pve.NodeState, pending []string) (found findings) {
	conf := pve.NewestConf(members)
	for _, m := range members {
		for _, f := range m.MembershipFindings(conf, lists.Without(m.Peers(members, conf), slices.Concat(pending, v.absent)...)) {
			switch {
			case f.Check == pve.CheckQuorum && len(pending) > 0:
				continue
			case f.Check == pve.CheckMembership:
				f.Fault = pve.AbsenceProblem(v.states, f.Subject)
			case f.IsStaleCopy():
				f.Severity = pve.Warning
			}
			found = append(found, f)
		}
	}
	drift := pve.CompareMembership(v.wanted, conf.Resolved(members...))
	drift.Foreign = lists.Without(drift.Foreign, v.absent...)
	return append(found, drift.Findings()...)
}
