package cluster

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// corosync-qnetd tells clusters apart only by their names. It rejects a second node with the same ID, and takes other nodes
// for a partition of the same cluster. So a QDevice for a namesake would not vote, or would take the first cluster's vote away.

// refuseNamesake refuses a setup on a host that serves the cluster's name for other nodes.
func (v *deviceView) refuseNamesake(ctx context.Context, t module.Target) error {
	if !v.arbiter.Unit.Running() || v.conf != nil && v.conf.Device != nil && votingAll(v.members) && v.conf.Device.Host == v.address {
		return nil // It has no clients, or they are this cluster's nodes, perhaps behind NAT.
	}
	host := v.arbiter.Host
	listed, err := members.Try(ctx, t, host, transport.Command{Argv: []string{"corosync-qnetd-tool", "-l"}, Timeout: 20 * time.Second})
	if err != nil {
		return fmt.Errorf("%s: cannot list the clusters that use the QDevice: %w", host, err)
	}
	others := slices.DeleteFunc(clientsOfCluster(listed.Out(), v.cluster), v.isOwnAddress)
	if len(others) == 0 {
		return nil
	}
	v.refusals = append(v.refusals, accept.RefuseProblem(t, accept.PolicyOf(t), checks.Problem{Check: "qdevice", Subject: "name"}, &module.Refusal{
		Host: host, Gate: "set up the QDevice",
		Saw:  fmt.Sprintf("%s already serves another cluster with the name %q, for %s", host, v.cluster, strings.Join(lists.Map(others, netip.Addr.String), ", ")),
		Want: "a different name for each cluster that uses a QDevice host", Look: "corosync-qnetd-tool -l",
		Fix: "set the argument \"arbiter\" to another host",
	})...)
	return nil
}

func (v *deviceView) isOwnAddress(address netip.Addr) bool {
	return slices.ContainsFunc(v.states, func(s pve.NodeState) bool {
		return slices.ContainsFunc(s.Interfaces, func(link pve.Interface) bool {
			return slices.ContainsFunc(link.Addrs, func(p netip.Prefix) bool { return p.Addr() == address })
		})
	})
}

// clientsOfCluster reads the output of corosync-qnetd-tool -l. An address has no brackets, and ends with its port.
func clientsOfCluster(listing, cluster string) (clients []netip.Addr) {
	isWanted := false
	for line := range strings.Lines(listing) {
		line = strings.TrimSpace(line)
		if name, isHeading := strings.CutPrefix(line, "Cluster "); isHeading {
			isWanted = name == strconv.Quote(cluster)+":"
		}
		if endpoint, isClient := strings.CutPrefix(line, "Client address:"); isClient && isWanted {
			text, _, _ := strings.CutLast(strings.TrimSpace(endpoint), ":")
			if address, err := netip.ParseAddr(text); err == nil {
				clients = append(clients, address.WithZone("").Unmap())
			}
		}
	}
	return clients
}
