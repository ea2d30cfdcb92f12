package cluster

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/reach"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
)

const apiPort = 8006

// neededPorts are the TCP ports by which nodes talk to each other: SSH and the API. Corosync's UDP ports cannot be
// probed from outside: nothing answers on them before a cluster is there.
var neededPorts = []int{sshPort, apiPort}

// probes lists what each node is to measure. Members of one cluster know their links by corosync's own statistics,
// so only pairs with a node that is not a member are measured.
func (v siteView) probes() map[string][]reach.Probe {
	members := hostsOf(pve.MembersOf(v.states, v.cluster))
	all := reach.LinkProbes(v.states, func(i int) []netip.Addr { return v.wanted.Nodes[i].Links })
	for _, from := range v.states {
		for _, to := range v.states {
			if a, resolves := to.HostnameAddr(); resolves && to.Host != from.Host {
				all[from.Host] = append(all[from.Host], reach.Probe{To: a, Ports: neededPorts, Way: pve.LinkPair{From: from.Host, To: to.Host}})
			}
		}
		all[from.Host] = slices.DeleteFunc(all[from.Host], func(p reach.Probe) bool {
			to, _ := stateOf(v.states, p.Way.To)
			lacksAddress := !to.HasAddress(p.To) || p.Ping && !from.HasAddress(p.From) // other checks report that
			return lacksAddress || lists.ContainsAll(members, []string{from.Host, to.Host})
		})
	}
	return all
}

// measure asks all nodes at once, one round trip for each, and judges the answers.
func measure(ctx context.Context, t module.Target, probes map[string][]reach.Probe, warnRTT, failRTT time.Duration) (findings, error) {
	if members.NetworkComing(t) != "" {
		return nil, nil // the task is planned again when its turn comes
	}
	byHost, err := reach.Run(ctx, t.Conn, probes, reach.Quick)
	if err != nil {
		return nil, err
	}
	results := slices.Concat(lists.Map(t.Cluster().Nodes, func(host string) []reach.Result { return byHost[host] })...)
	found := findings(reach.LinkFindings(results, reach.LinkLimits{WarnRTT: warnRTT, FailRTT: failRTT}))
	for i, f := range found {
		if f.Subject == reach.Lossy { // five packets prove little
			found[i].Severity = pve.Warning
		}
	}
	for _, r := range results {
		for _, port := range r.Ports {
			closed := checks.Problem{Check: checkPorts, Node: r.Way.To, Subject: strconv.Itoa(port)}
			switch r.TCP[port] {
			case reach.Open:
			case reach.Untried:
				found.warn(checkPorts, r.Way.From, fmt.Sprintf("TCP port %d of %s could not be tested with bash", port, r.Way.To), "", "").Fault = closed
			case reach.Refused, reach.Dropped:
				found.refuse(checkPorts, r.Way.From, fmt.Sprintf("TCP port %d of %s (%s) does not accept connections", port, r.Way.To, r.To),
					"SSH and the API open between the nodes", fmt.Sprintf("nc -z -w 2 %s %d", r.To, port),
					"open the port in the firewall; on the node: systemctl status ssh pveproxy").Fault = closed
			}
		}
	}
	return found, nil
}

// readClocks asks all nodes for their time at once. The full read of a node takes too long to compare clocks by it.
func readClocks(ctx context.Context, t module.Target, hosts []string, now func() time.Time) ([]pve.ClockReading, error) {
	began, errs := now(), make([]error, len(hosts))
	clocks := wait.All(hosts, 64, func(host string) pve.ClockReading {
		asked := now().Sub(began)
		answer, err := members.ReadClock(ctx, t, host)
		errs[slices.Index(hosts, host)] = gates.RefuseUnread(host, err)
		return pve.NewClockReading(host, answer, asked, now().Sub(began))
	})
	return clocks, cmp.Or(errs...)
}
