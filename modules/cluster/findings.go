package cluster

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
)

// This file has the checks of a single node that preflight shares with the modules that create a cluster, join it or change its links.

// findings collects what checks find. Only a critical finding refuses.
type findings []pve.Finding

// refuse adds a critical finding, and returns it so that the caller can name its problem.
func (all *findings) refuse(check, host, saw, want, look, remedy string) *pve.Finding {
	*all = append(*all, pve.Finding{Severity: pve.Critical, Check: check, Node: host, Saw: saw, Want: want, Look: look, Remedy: remedy})
	return &(*all)[len(*all)-1]
}

func (all *findings) warn(check, host, saw, look, remedy string) *pve.Finding {
	f := all.refuse(check, host, saw, "", look, remedy)
	f.Severity = pve.Warning
	return f
}

// adopt adds findings that status has too, under one of preflight's checks. Their problems keep their names.
func (all *findings) adopt(check, want string, found ...pve.Finding) {
	for _, f := range found {
		f.Fault = f.Problem()
		f.Check, f.Want = check, want
		*all = append(*all, f)
	}
}

// rated gives all findings one severity.
func rated(severity pve.Severity, found ...pve.Finding) []pve.Finding {
	for i := range found {
		found[i].Severity = severity
	}
	return found
}

func refusalOf(gate string, f pve.Finding) *module.Refusal {
	saw := strings.Join(append([]string{f.Saw}, f.Consequences...), "\n")
	return &module.Refusal{Host: f.Node, Gate: gate, Saw: saw, Want: f.Want, Look: f.Look, Fix: f.Remedy}
}

// refusals has one refusal for each finding.
func (all findings) refusals(gate string) module.Refusals {
	return lists.Map(all, func(f pve.Finding) *module.Refusal { return refusalOf(gate, f) })
}

// identityFindings has the first reason why a machine is not the Proxmox VE node that the inventory describes.
func identityFindings(s pve.NodeState) (found findings) {
	switch {
	case s.UID != 0:
		found.refuse(checkRoot, s.Host, fmt.Sprintf("commands run with user id %d", s.UID), "root", "id", becomeRoot)
	case !s.IsPVE():
		found.refuse(checkRelease, s.Host, "Proxmox VE is not installed", "the packages proxmox-ve and pve-manager",
			"dpkg-query -W pve-manager proxmox-ve", "").Subject = "missing"
	case s.Hostname != s.Host:
		found.refuse(checkHostname, s.Host, fmt.Sprintf("the node's hostname is %q", s.Hostname),
			fmt.Sprintf("%q, as in the inventory, because the hostname becomes the node name in the cluster", s.Host), "hostname",
			"change the hostname or the name in the inventory; a node in a cluster cannot be renamed").Subject = "inventory"
	}
	return found
}

// resolutionFindings checks the address that the node's own name stands for. pmxcfs and pvecm take the first address that is not
// loopback, and pvecm add wants it on an interface (pve-cluster 9.1.6, PVE/pvecm and Cluster/Setup.pm, assert_joinable).
func resolutionFindings(s pve.NodeState) (found findings) {
	remedy := fmt.Sprintf("make sure that /etc/hosts has exactly one line for %s, with an address of the node", s.Hostname)
	refuse := func(subject, saw string) *pve.Finding {
		f := found.refuse(checkHostname, s.Host, s.Hostname+saw, "an address of the node that other nodes can reach", "getent ahosts "+s.Hostname+"; ip addr", remedy)
		f.Subject = subject
		return f
	}
	loopback, hasLoopback := lists.Find(s.HostnameAddrs, netip.Addr.IsLoopback)
	switch own, resolves := s.HostnameAddr(); {
	case hasLoopback:
		f := refuse("loopback", " resolves to the loopback address")
		f.Remedy = fmt.Sprintf("remove %s from the line of %s in /etc/hosts, and %s", s.Hostname, loopback, remedy)
		f.UpgradeSafe = resolves && s.HasAddress(own) // Proxmox VE skips the loopback address, but other programs do not
	case !resolves:
		refuse("unresolved", " does not resolve")
	case !s.HasAddress(own):
		refuse("foreign", fmt.Sprintf(" resolves to %s, which is not configured on any interface", own))
	}
	return found
}

// freshNodeFindings checks a node that is to create or join a cluster. Only the node that creates it keeps its guests.
func freshNodeFindings(s pve.NodeState, joins bool) (found findings) {
	found.adopt(checkPmxcfs, "a running pve-cluster service", s.PmxcfsFindings()...)
	if joins && len(s.Guests) > 0 {
		found.refuse(checkGuests, s.Host, guestsText(s.Guests), guestlessJoiner, "qm list; pct list",
			"back up and remove the guests, join the node, then restore the guests").Fault = checks.Problem{Check: "join_guests", Node: s.Host}
	}
	return found
}

// What a join wants of its node.
const (
	guestlessJoiner = "no guests, because the join replaces /etc/pve, which contains their configuration"
	freshOrMember   = "a node that is not in a cluster, or a full member"
)

func guestsText(guests []pve.Guest) string {
	ids := lists.Map(guests, func(g pve.Guest) string { return g.ID })
	if len(ids) == 1 {
		return "guest " + ids[0]
	}
	return fmt.Sprintf("%d guests: %s", len(ids), humanize.Few(ids, 5))
}

// linkAddressFindings checks that an interface has the address of a link, and optionally that the interface is up.
func linkAddressFindings(s pve.NodeState, link int, a netip.Addr, mustBeUp bool) (found findings) {
	switch iface, exists := pve.InterfaceOf(s.Interfaces, a); {
	case !exists:
		found.refuse(checkLinks, s.Host, fmt.Sprintf("no interface has the address %s of link %d", a, link), "the address on an interface",
			"ip addr", "configure the address, or correct the links in the inventory").Fault = pve.LinkProblem(s.Host, link)
	case mustBeUp && !iface.Up:
		found.refuse(checkLinks, s.Host, fmt.Sprintf("%s (%s, corosync link %d) is down", iface.Name, a, link), "an interface that is up",
			"ip link", "").Fault = pve.LinkProblem(s.Host, link)
	}
	return found
}

// unreadFindings has a finding if one of the reads of a node has failed.
func unreadFindings(s pve.NodeState, reads ...string) (found findings) {
	if why := s.Missing(reads...); why != "" {
		found.refuse(checkRead, s.Host, why, "a node that responds", "timeout 5 ls /etc/pve", "")
	}
	return found
}

// memberFindings are the pve.MembershipFindings of a member, unless one of the reads that they need, or of some more, has failed.
func memberFindings(m pve.NodeState, conf *pve.CorosyncConf, peers []string, moreReads ...string) findings {
	if unread := unreadFindings(m, append(moreReads, "pmxcfs", "members", "conf", "quorum")...); len(unread) > 0 {
		return unread
	}
	return m.MembershipFindings(conf, peers)
}
