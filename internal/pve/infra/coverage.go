package infra

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// Only a node itself can tell where its mounts and remote disks come from. If its answer to Probe is missing, its guests
// may be clients of any server. This file finds these possible clients, so that "unknown" does not count as "none".

// Answer says how much a node has told about its servers.
type Answer int

// The kinds of answers.
const (
	NotAsked Answer = iota
	Silent          // the node was not reached
	Missing         // like Silent, but the node may run guests even if the cluster does not see it
	Partial         // the output was cut off or not understood
	Complete
)

// AnswerOf classifies an answer by the error of Parse.
func AnswerOf(parseErr error) Answer {
	if parseErr != nil {
		return Partial
	}
	return Complete
}

// Coverage has the answer of each node.
type Coverage map[string]Answer

// NewCoverage counts each node as silent until its answer is added. No answer is expected from a node that is away.
func NewCoverage(nodes, away []string) Coverage {
	c := Coverage{}
	for _, node := range nodes {
		if !slices.Contains(away, node) {
			c[node] = Silent
		}
	}
	return c
}

// UnknownNodes are the nodes that may run guests, and whose servers are not all known. A silent node counts as powered
// off if the cluster does not see it either, because another check refuses an offline node. Without that check, use Missing.
func (c Coverage) UnknownNodes(isOnline func(node string) bool) []string {
	return lists.Filter(slices.Sorted(maps.Keys(c)), func(node string) bool {
		return c[node] == Partial || (c[node] == Silent && isOnline(node)) || c[node] == Missing
	})
}

// WithPossibleNodeClients adds the guests that may need a storage of a node that goes down. For runsOn, see WithNodeDown.
func (s Servers) WithPossibleNodeClients(o Outage, server string, runsOn func(guest.Guest) string) Outage {
	return s.withPossibleClients(o, func(g guest.Guest, node string) bool {
		if node == server || runsOn(g) != node {
			return false
		}
		// A storage that another node gets from the server comes from there on this node too.
		usesExport := func(e Export) bool { return len(usedAmong(e.storages, g, false)) > 0 }
		return s.hasUnlocatedVolume(g, server) || slices.ContainsFunc(s.Exports[server], usesExport)
	})
}

// WithPossibleGuestClients adds the guests that may need a storage of another guest that is interrupted.
func (s Servers) WithPossibleGuestClients(o Outage, isInterrupted func(guest.Guest) bool) Outage {
	return s.withPossibleClients(o, func(g guest.Guest, node string) bool {
		mayServe := func(other guest.Guest) bool { return other.ID != g.ID && mayRun(s.site, other) && isInterrupted(other) }
		return s.RunsOn(g) == node && s.hasUnlocatedVolume(g, "") && slices.ContainsFunc(s.site.Guests, mayServe)
	})
}

// withPossibleClients adds one harm for each unknown node that has possible clients.
func (s Servers) withPossibleClients(o Outage, mayBeClientOn func(g guest.Guest, node string) bool) Outage {
	for _, node := range s.Coverage.UnknownNodes(s.site.Online) {
		clients := lists.Filter(s.site.Guests, func(g guest.Guest) bool { return mayBeClientOn(g, node) })
		if len(clients) > 0 {
			o = o.WithHarms(Unlocated(node, strings.Join(lists.Map(clients, guest.Guest.String), ", ")))
		}
	}
	return o
}

// Unlocated is the harm of not knowing the storage servers of a node. clients describes the guests that are at risk.
func Unlocated(node, clients string) Harm {
	problem := checks.Problem{Check: Check, Node: node, Subject: "unlocated"}
	return Harm{Node: node, Problem: problem, MayPass: true, Diagnosis: module.Diagnosis{
		Saw:  fmt.Sprintf("pxrun cannot locate the storage servers of %s, so %s may depend on a server that would go down", node, clients),
		Want: "the storage servers of every node that runs guests",
		Look: "on " + node + ": ip -o addr; ip neigh; cat /etc/pve/storage.cfg /proc/mounts",
		Fix:  "repair the node, or shut these guests down",
	}}
}

// hasUnlocatedVolume reports whether a guest has a volume that could come from any server. server is the node that goes
// down, or "".
func (s Servers) hasUnlocatedVolume(g guest.Guest, server string) bool {
	return slices.ContainsFunc(g.Volumes, func(v guest.Volume) bool {
		c, _ := config.FindSection(s.site.Storages, v.Storage) // a bind mount or a device has no storage
		return isAttached(v, false) && !hasNoServer(c) && !s.isLocatedElsewhere(c, server)
	})
}

// hasNoServer reports whether a storage is on the nodes' Ceph, which has its own checks, or on the installer's system disk.
func hasNoServer(c config.Section) bool {
	switch c.Type {
	case "rbd", "cephfs":
		return c.Values["monhost"] == ""
	case "lvm", "lvmthin":
		return c.Values["vgname"] == "pve"
	case "zfspool":
		return strings.HasPrefix(c.Values["pool"]+"/", "rpool/")
	default:
		return c.Values["path"] == "/var/lib/vz"
	}
}

// isLocatedElsewhere reports whether a node with a complete answer uses the same shared storage. The answer of the node
// that goes down counts only if storage.cfg names a server, because to that node its own export may be a local disk.
func (s Servers) isLocatedElsewhere(c config.Section, server string) bool {
	namesServer := c.Values["server"] != "" || c.Values["portal"] != "" || c.Values["monhost"] != ""
	for node, answer := range s.Coverage {
		isWitness := answer == Complete && (namesServer || node != server)
		if isWitness && storage.Shared(c) && storage.EnabledOn(c, node) {
			return true
		}
	}
	return false
}
