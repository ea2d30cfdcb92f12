package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/members"
)

var errNoCluster = errors.New(`the runbook has no cluster: add "cluster = cluster.<name>" to it`)

const noSuchClusterFix = `put a cluster_create task before this one. If the cluster exists, set the argument "cluster" to its name`

// firstMember is the first node that is a member of the cluster, or else the first node.
func firstMember(states []pve.NodeState, cluster string) string {
	return append(pve.MembersOf(states, cluster), states...)[0].Host
}

// readAll reads nodes at once. A node that cannot be reached makes it fail: it may hide anything.
func readAll(ctx context.Context, t module.Target, names []string) ([]pve.NodeState, error) {
	states := readNodes(ctx, t, names)
	return states, attend(states).err
}

// readNodes reads nodes at once, with the network and the members that earlier tasks will leave them.
func readNodes(ctx context.Context, t module.Target, names []string) []pve.NodeState {
	return members.ForeseeRemovals(t, members.ForeseeNetwork(t, pve.ReadCluster(ctx, names, pve.Options{}, t.Conn)))
}

// readBrief reads what changes while a cluster forms. It always asks the nodes.
func readBrief(ctx context.Context, t module.Target, names []string) []pve.NodeState {
	return pve.ReadCluster(ctx, names, pve.Options{Brief: true}, t.Conn)
}

func stateOf(states []pve.NodeState, host string) (pve.NodeState, bool) {
	return lists.Find(states, func(s pve.NodeState) bool { return s.Host == host })
}

func hostsOf(states []pve.NodeState) []string {
	return lists.Map(states, func(s pve.NodeState) string { return s.Host })
}

// clusterAddr is the address by which other nodes of the cluster reach a node: what its name stands for.
func clusterAddr(s pve.NodeState, h inventory.Host) (string, error) {
	// It becomes an argument of pvecm and ssh on another node, so only an address will do, whatever the file says.
	if m, ok := s.Members.Member(s.Hostname); ok {
		if a, err := netip.ParseAddr(m.IP); err == nil {
			return a.String(), nil
		}
	}
	if a, ok := s.HostnameAddr(); ok {
		return a.String(), nil
	}
	if a, err := netip.ParseAddr(h.Address); err == nil {
		return a.String(), nil
	}
	return "", fmt.Errorf("%s: the hostname %q does not resolve (check: getent ahosts %s)", s.Host, s.Hostname, s.Hostname)
}

// detached is a job that runs a Proxmox tool from a working directory outside of /etc/pve, which may be unmounted
// under it.
func detached(name string, argv ...string) module.Job {
	return module.Job{Name: name, Command: transport.Command{Script: "cd / && exec \"$@\"", Argv: argv, Mutates: true}}
}

func unmet(missing []string) error {
	if len(missing) == 0 {
		return nil
	}
	return errors.New(strings.Join(missing, "; "))
}

// oneHost is the host that an argument names, or else.
func oneHost[R ~[]string](r R, otherwise string) string {
	if len(r) > 0 {
		return r[0]
	}
	return otherwise
}
