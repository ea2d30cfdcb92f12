package cluster

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/releases"
)

// check makes every check that needs no more than the nodes' states.
func (v siteView) check(args preflightArgs) []problem {
	var found []problem
	if n := len(v.states); n > args.MaxNodes {
		fix := permit.Attribute("max_nodes").After("check the network requirements for large clusters, then raise ")
		found = append(found, problem{
			check: checkCount, saw: fmt.Sprintf("the cluster would have %d nodes", n), want: fmt.Sprintf("at most %d", args.MaxNodes),
			cure: fix.String(), advice: fix,
		})
	}
	for i, s := range v.states {
		found = append(found, v.node(s, v.hosts[i].Address)...)
	}
	found = append(found, v.releases(args.Mixed)...)
	found = append(found, v.unique()...)
	found = append(found, v.links(args)...)
	if args.For == "running" {
		for i, p := range found {
			found[i].warn = p.warn || p.onlyJoins
		}
		return append(found, v.running(args.Mixed)...)
	}
	return append(found, v.membership()...)
}

// node checks a node by itself.
func (v siteView) node(s pve.NodeState, address string) []problem {
	var found []problem
	add := func(p problem) { p.host = s.Host; found = append(found, p) }
	if s.UID != 0 {
		add(problem{check: checkRoot, saw: fmt.Sprintf("commands run with user id %d", s.UID), want: "root", look: "id", cure: becomeRoot})
		return found // much of the rest cannot be read
	}
	for _, name := range []string{"addr", "pmxcfs", "members", "guests", "conf", "localconf", "certs", "here", "quorum", "packages", "joining"} {
		if why, unread := s.Unread[name]; unread {
			add(problem{
				subject: name,
				check:   checkRead, saw: fmt.Sprintf("cannot read %q: %s", name, why),
				want: "a readable node state, because an unknown state is not safe", look: "systemctl status pve-cluster; timeout 5 ls /etc/pve",
			})
		}
	}
	if !s.IsPVE() {
		add(problem{
			subject: "missing",
			check:   checkRelease, saw: "Proxmox VE is not installed",
			want: "the packages proxmox-ve and pve-manager", look: "dpkg-query -W pve-manager proxmox-ve",
		})
		return found
	}
	if s.Packages["proxmox-ve"] == "" {
		add(problem{
			subject: "proxmox-ve",
			check:   checkRelease, saw: "the package proxmox-ve is not installed",
			want: "proxmox-ve installed, because upgrades depend on it", look: "dpkg-query -W proxmox-ve", warn: true,
		})
	}
	if major := pve.Major(s.Version()); releases.PVE.Of(major).Name == "" {
		want := fmt.Sprintf("a release from %d to %d", releases.PVE[0].Major, releases.PVE.Last())
		unknown := problem{check: checkRelease, saw: "Proxmox VE " + s.Version(), want: want, look: "pveversion"}
		if major > releases.PVE.Last() {
			unknown.saw += releases.Newer
			unknown.cure = "update pxrun"
		}
		add(unknown)
	}
	if s.Hostname != s.Host {
		add(problem{
			subject: "inventory",
			check:   checkHostname, saw: fmt.Sprintf("the node's hostname is %q", s.Hostname),
			want: fmt.Sprintf("%q, as in the inventory, because the hostname becomes the node name in the cluster", s.Host), look: "hostname",
			cure: "change the hostname or the name in the inventory; a node in a cluster cannot be renamed",
		})
	}
	if err := pve.CheckNodeName(s.Hostname); err != nil {
		add(problem{
			subject: "invalid",
			check:   checkHostname, saw: err.Error(), want: "a name that Proxmox VE accepts", look: "hostname",
		})
	}
	v.resolve(s, address, add)
	unsynchronised := s.ClockFindings(math.MaxInt64) // offsets are judged by comparing the nodes
	return append(found, problemsOf(checkTime, "a synchronised clock", unsynchronised...)...)
}

// resolve checks what the node's own name stands for: pmxcfs takes the address from there.
func (v siteView) resolve(s pve.NodeState, address string, add func(problem)) {
	look := "getent ahosts " + s.Hostname
	cure := fmt.Sprintf("make sure that /etc/hosts has exactly one line for %s, with an address of the node", s.Hostname)
	loopback := slices.IndexFunc(s.HostnameAddrs, netip.Addr.IsLoopback)
	own, ok := s.HostnameAddr()
	switch {
	case loopback >= 0:
		remove := fmt.Sprintf("remove %s from the line of %s in /etc/hosts", s.Hostname, s.HostnameAddrs[loopback])
		p := problem{
			subject: "loopback",
			check:   checkHostname, saw: s.Hostname + " resolves to the loopback address",
			want: "an address that other nodes can reach", look: look, cure: remove + ", and " + cure,
		}
		if ok && s.HasAddress(own) { // Proxmox VE skips the loopback address, other programs do not
			p.cure = remove
			p.onlyJoins = true
		}
		add(p)
	case !ok:
		add(problem{
			subject: "unresolved",
			check:   checkHostname, saw: s.Hostname + " does not resolve", want: "an address of the node", look: look, cure: cure,
		})
	case !s.HasAddress(own):
		add(problem{
			subject: "foreign",
			check:   checkHostname, saw: fmt.Sprintf("%s resolves to %s, which is not configured on any interface", s.Hostname, own),
			want: "an address of the node", look: look + "; ip addr", cure: cure,
		})
	default:
		if a, err := netip.ParseAddr(address); err == nil && a.Unmap() != own {
			add(problem{
				subject: "address",
				check:   checkHostname, saw: fmt.Sprintf("%s resolves to %s on the node, but its address in the inventory is %s", s.Hostname, own, a),
				look: look, warn: true,
			})
		}
	}
}

func (v siteView) releases(mixed bool) []problem {
	byMajor, versions := map[int][]string{}, map[string]bool{}
	for _, s := range v.states {
		if s.IsPVE() {
			major := pve.Major(s.Version())
			byMajor[major] = append(byMajor[major], s.Host)
			versions[s.Version()] = true
		}
	}
	if len(byMajor) > 1 && mixed {
		return []problem{{
			subject: "majors",
			check:   checkRelease, saw: "the cluster runs Proxmox VE " + groups(byMajor), warn: true,
			cure: "until all nodes are upgraded, do not add or remove nodes, and do not change corosync.conf",
		}}
	}
	if len(byMajor) > 1 {
		return []problem{{
			subject: "majors",
			check:   checkRelease, saw: "the nodes have different major releases: " + groups(byMajor), want: "the same major release on all nodes", look: "pveversion",
			cure: "upgrade the older nodes first; in a running cluster, use the runbook major_upgrade",
		}}
	}
	if len(versions) > 1 {
		return []problem{{check: checkRelease, saw: fmt.Sprintf("the nodes have %d different versions of pve-manager", len(versions)), look: "pveversion", warn: true}}
	}
	return nil
}

func groups(byMajor map[int][]string) string {
	var parts []string
	for major, hosts := range byMajor {
		parts = append(parts, fmt.Sprintf("%d on %s", major, strings.Join(hosts, ", ")))
	}
	slices.Sort(parts)
	return strings.Join(parts, "; ")
}

// unique checks that what must be a node's own is: cloned machines share ids and host keys.
func (v siteView) unique() []problem {
	const machineID, hostKey = "machine id", "SSH host key"
	var found []problem
	twice := func(what, look, cure string, of func(pve.NodeState) string) {
		first := map[string]string{}
		for _, s := range v.states {
			value := of(s)
			if value == "" {
				continue
			}
			if other, taken := first[value]; taken {
				found = append(found, problem{
					subject: strings.ToLower(what), onlyJoins: what == machineID || what == hostKey,
					check: checkUnique, host: s.Host, saw: fmt.Sprintf("the same %s as on %s", what, other), want: "a unique value on every node", look: look, cure: cure,
				})
				continue
			}
			first[value] = s.Host
		}
	}
	twice("hostname", "hostname", "rename one of the nodes", func(s pve.NodeState) string { return s.Hostname })
	twice(machineID, "cat /etc/machine-id", "rm /etc/machine-id && systemd-machine-id-setup on the clone, then reboot it", func(s pve.NodeState) string { return s.MachineID })
	twice(hostKey, "cat /etc/ssh/ssh_host_*_key.pub", "rm /etc/ssh/ssh_host_* && dpkg-reconfigure openssh-server on the clone", func(s pve.NodeState) string {
		if len(s.HostKeys) == 0 {
			return ""
		}
		return keyBlob(s.HostKeys[0])
	})
	twice("address", "ip addr", "change the address of one of the nodes", func(s pve.NodeState) string {
		if a, ok := s.HostnameAddr(); ok {
			return a.String()
		}
		return ""
	})
	return found
}

// links checks the corosync links: there, on an interface that is up, as many everywhere, none twice, one MTU a link.
func (v siteView) links(args preflightArgs) []problem {
	var found []problem
	owner := map[netip.Addr]string{}
	mtu := map[int]pve.Interface{}
	mtuOf := map[int]string{}
	for i, s := range v.states {
		want := v.wanted.Nodes[i]
		add := func(p problem) { p.host = s.Host; found = append(found, p) }
		if n := want.LinkCount(); n < args.MinLinks {
			add(problem{
				is:    linkSetupProblem(s.Host, "few"),
				check: checkLinks, saw: fmt.Sprintf("the number of corosync links is %d", n),
				want: fmt.Sprintf("at least %d", args.MinLinks), cure: "add addresses to the \"links\" list in the inventory",
			})
		}
		if n, first := want.LinkCount(), v.wanted.Nodes[0].LinkCount(); n != first {
			add(problem{
				is:    linkSetupProblem(s.Host, "unequal"),
				check: checkLinks, saw: fmt.Sprintf("%d corosync links on this node, but %d on %s", n, first, v.wanted.Nodes[0].Name),
				want: "the same number of links on every node",
				cure: "set \"links\" for every node in the inventory",
			})
		}
		for n, a := range want.Links {
			if !a.IsValid() {
				continue
			}
			add := func(p problem) {
				// The site does not ask for such a link. The gates decide whether the cluster can do without it.
				p.warn = want.Adopted > 0 && a.String() != v.hosts[i].Address
				add(p)
			}
			if other, taken := owner[a]; taken {
				add(problem{
					is:    linkSetupProblem(s.Host, fmt.Sprint("address", n)),
					check: checkLinks, saw: fmt.Sprintf("link %d has the address %s, which is also used by %s", n, a, other),
					want: "a unique address for every link",
				})
			}
			owner[a] = s.Host
			iface, ok := pve.InterfaceOf(s.Interfaces, a)
			switch {
			case !ok:
				add(problem{
					is:    lastIfAlone(pve.LinkProblem(s.Host, n), want.LinkCount()),
					check: checkLinks, saw: fmt.Sprintf("no interface has the address %s of link %d", a, n),
					want: "the address on an interface", look: "ip addr", cure: "configure the address, or correct the links in the inventory",
				})
				continue
			case !iface.Up:
				add(problem{
					is:    lastIfAlone(pve.LinkProblem(s.Host, n), want.LinkCount()),
					check: checkLinks, saw: fmt.Sprintf("%s (%s, corosync link %d) is down", iface.Name, a, n),
					want: "an interface that is up", look: "ip link",
				})
			}
			if first, known := mtu[n]; known && first.MTU != iface.MTU {
				add(problem{
					is: mtuProblem(s.Host, n), onlyJoins: true, // corosync has found the MTU of the path
					check: checkMTU, saw: fmt.Sprintf("%s of link %d has MTU %d, but %s has %d", iface.Name, n, iface.MTU, mtuOf[n], first.MTU),
					want: "the same MTU on all nodes of a link", look: "ip link",
				})
			} else if !known {
				mtu[n], mtuOf[n] = iface, s.Host
			}
		}
	}
	if len(v.wanted.Nodes) > 1 && len(v.wanted.Nodes[0].Links) > 0 && v.wanted.Nodes[0].LinkCount() == 1 {
		found = append(found, problem{
			is:    linkSetupProblem("", "single"),
			check: checkLinks, saw: "corosync has only one link, and quorum is lost if that link fails",
			cure: "add a second link on a separate network", warn: true,
		})
	}
	return found
}

// membership checks what a cluster that forms or grows needs of each node's past.
func (v siteView) membership() []problem {
	members := pve.MembersOf(v.states, v.cluster)
	var found, offline []problem
	var pending []string
	for _, s := range v.states {
		j := pve.ClassifyJoin(v.cluster, s, members)
		add := func(p problem) { p.host = s.Host; found = append(found, p) }
		switch j.Phase {
		case pve.PhaseMember:
			continue
		case pve.PhaseUnknown:
			continue // the check of the node says why
		case pve.PhaseFresh:
			if !s.Mounted || !s.Writable {
				add(problem{check: checkPmxcfs, saw: "/etc/pve is not mounted or cannot be written", want: "a running pve-cluster service", look: "systemctl status pve-cluster"})
			}
			// The first node makes the cluster and keeps its guests; a node that joins loses their configuration.
			if n := len(s.Guests); n > 0 && (len(members) > 0 || s.Host != founder(v.states[0].Host, v.states)) {
				add(problem{
					is:    checks.Problem{Check: "join_guests", Node: s.Host},
					check: checkGuests, saw: guestsText(s.Guests),
					want: "no guests on a node that joins: the join replaces /etc/pve", look: "qm list; pct list",
					cure: "back up and remove the guests, and restore them after the join",
				})
			}
		case pve.PhaseOffline:
			offline = append(offline, problem{
				is:    j.Problem(s.Host),
				check: checkCluster, host: s.Host, saw: j.Saw,
				want: "every member online and quorate", look: j.Look, cure: j.Remedy,
			})
		case pve.PhaseOther:
			add(problem{
				is:    j.Problem(s.Host),
				check: checkCluster, saw: j.Saw, want: fmt.Sprintf("no cluster, or %q", v.cluster), look: j.Look, cure: j.Remedy,
			})
		default:
			if j.Resumable {
				pending = append(pending, s.Hostname)
			}
			p := problem{
				is:    j.Problem(s.Host),
				check: checkHalf, saw: j.Saw,
				want: "a node that is not in a cluster, or a full member", look: j.Look, cure: j.Remedy, warn: j.Resumable,
			}
			if j.Resumable && j.Phase != pve.PhaseReinstalled {
				p.cure = "a node_join task finishes the join"
				if j.Phase == pve.PhaseCreated {
					p.cure = "a cluster_create task finishes creating the cluster"
				}
			}
			add(p)
		}
	}
	if len(pending) == 0 {
		// A join that was cut off may have cost the members their quorum; finishing it mends them.
		found = append(found, offline...)
	}
	return append(found, v.whole(members, pending)...)
}

// whole checks the cluster that exists: complete, quorate, of one mind. Nodes whose join node_join will finish excuse
// that they are away.
func (v siteView) whole(members []pve.NodeState, pending []string) []problem {
	if len(members) == 0 {
		return nil
	}
	var found []pve.Finding
	conf := pve.NewestConf(members)
	for _, m := range members {
		for _, f := range m.MembershipFindings(conf, lists.Without(m.Peers(members, conf), slices.Concat(pending, v.absent)...)) {
			switch {
			case f.Check == pve.CheckQuorum && len(pending) > 0:
				continue
			case f.Check == pve.CheckMembership:
				f.Fault = v.unseenProblem(f.Subject)
			case f.IsStaleCopy():
				f.Severity = pve.Warning
			}
			found = append(found, f)
		}
	}
	drift := pve.CompareMembership(v.wanted, conf.Resolved(members...))
	drift.Foreign = lists.Without(drift.Foreign, v.absent...)
	return problemsOf(checkCluster, healthyCluster, append(found, drift.Findings()...)...)
}

const healthyCluster = "every member online and quorate, with the same corosync.conf"

// running checks that the cluster is there and every node is in it. A single node needs none.
func (v siteView) running(majorUpgrade bool) []problem {
	if pve.Standalone(v.states) {
		return nil
	}
	members := pve.MembersOf(v.states, v.cluster)
	var found []problem
	for _, s := range v.states {
		if j := pve.ClassifyJoin(v.cluster, s, members); j.Phase != pve.PhaseMember {
			p := problem{
				is:    j.Problem(s.Host),
				check: checkCluster, host: s.Host, saw: j.Saw,
				want: fmt.Sprintf("a member of %q, online and quorate", v.cluster), look: j.Look, cure: j.Remedy,
			}
			if j.Phase == pve.PhaseFresh {
				p.cure, p.noOverride = "join the node to the cluster, or declare it in a separate \"cluster\" block", majorUpgrade
				if v.joining {
					p.cure = "move this task to a separate runbook: the check needs a cluster that the earlier tasks have not created yet"
				}
			}
			found = append(found, p)
		}
	}
	return append(found, v.whole(members, nil)...)
}

func guestsText(guests []pve.Guest) string {
	ids := make([]string, 0, 5)
	for _, g := range guests {
		if len(ids) == 5 {
			ids = append(ids, "…")
			break
		}
		ids = append(ids, g.ID)
	}
	if len(guests) == 1 {
		return "guest " + ids[0]
	}
	return fmt.Sprintf("%d guests: %s", len(guests), strings.Join(ids, ", "))
}
