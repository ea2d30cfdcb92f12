package cluster

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/reach"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/sourcegraph/conc/pool"
)

const apiPort = 8006

// neededPorts are the TCP ports by which nodes talk to each other: SSH and the API. Corosync's UDP ports cannot be
// probed from outside: nothing answers on them before a cluster is there.
var neededPorts = []int{sshPort, apiPort}

// question is one measurement of a node: of a link, or of ports.
type question struct {
	reach.Probe
	link     int
	peerHost string
}

// questions lists what each node is to measure. Members of one cluster know their links by corosync's own statistics,
// so only pairs with a node that is not a member are measured.
func (v siteView) questions() map[string][]question {
	member := map[string]bool{}
	for _, m := range pve.MembersOf(v.states, v.cluster) {
		member[m.Host] = true
	}
	asked := map[string][]question{}
	for i, from := range v.states {
		for j, to := range v.states {
			if i == j || member[from.Host] && member[to.Host] {
				continue
			}
			asked[from.Host] = append(asked[from.Host], v.pair(i, j)...)
			if a, ok := to.HostnameAddr(); ok && to.HasAddress(a) {
				asked[from.Host] = append(asked[from.Host], question{Probe: reach.Probe{To: a, Ports: neededPorts}, peerHost: to.Host})
			}
		}
	}
	return asked
}

func (v siteView) pair(from, to int) []question {
	var list []question
	mine, theirs := v.wanted.Nodes[from].Links, v.wanted.Nodes[to].Links
	for n := range min(len(mine), len(theirs)) {
		iface, there := pve.InterfaceOf(v.states[from].Interfaces, mine[n])
		if !there || !v.states[to].HasAddress(theirs[n]) {
			continue // the check of links says so
		}
		probe := reach.Probe{From: mine[n], To: theirs[n], Ping: true, Size: iface.MTU}
		list = append(list, question{Probe: probe, link: n, peerHost: v.states[to].Host})
	}
	return list
}

// measure asks all nodes at once, one round trip for each, and judges the answers.
func measure(ctx context.Context, t module.Target, asked map[string][]question, args preflightArgs) ([]problem, error) {
	if members.NetworkComing(t) != "" {
		return nil, nil // the task is planned again when its turn comes
	}
	probes := map[string][]reach.Probe{}
	for host, questions := range asked {
		for _, q := range questions {
			probes[host] = append(probes[host], q.Probe)
		}
	}
	results, err := reach.Run(ctx, t.Conn, probes, reach.Quick)
	if err != nil {
		return nil, err
	}
	var found []problem
	for _, host := range t.Cluster().Nodes {
		for i, r := range results[host] {
			for _, p := range asked[host][i].judge(r, args) {
				p.host = host
				p.pair = pve.LinkPair{From: host, To: asked[host][i].peerHost, Link: asked[host][i].link}
				p.rtt = r.Trips.Average
				found = append(found, p)
			}
		}
	}
	return found, nil
}

func (q question) judge(r reach.Result, args preflightArgs) []problem {
	var found []problem
	if p, bad := q.judgeLink(r, args); q.Ping && bad {
		found = append(found, p)
	}
	if r.TooBig && r.Answer != "" {
		found = append(found, problem{
			check: checkMTU, saw: fmt.Sprintf("packets of %d bytes cannot be sent from %s to %s without fragmentation", q.Size, q.From, q.To),
			want: "a network path that supports the interface's MTU", look: fmt.Sprintf("ping -M do -s %d -I %s %s", q.Payload(), q.From, q.To),
			cure: "set the same MTU on the switch ports and interfaces of this network",
		})
	}
	for _, port := range q.Ports {
		closed := checks.Problem{Check: checkPorts, Node: q.peerHost, Subject: strconv.Itoa(port)}
		switch r.TCP[port] {
		case reach.Open:
		case reach.Untried:
			found = append(found, problem{
				is:    closed,
				check: checkPorts, saw: fmt.Sprintf("TCP port %d of %s could not be tested with bash", port, q.peerHost), warn: true,
			})
		case reach.Refused, reach.Dropped:
			found = append(found, problem{
				is:    closed,
				check: checkPorts, saw: fmt.Sprintf("TCP port %d of %s (%s) does not accept connections", port, q.peerHost, q.To), want: "SSH and the API open between the nodes",
				look: fmt.Sprintf("nc -z -w 2 %s %d", q.To, port), cure: "open the port in the firewall; on the node: systemctl status ssh pveproxy",
			})
		}
	}
	return found
}

func (q question) judgeLink(r reach.Result, args preflightArgs) (problem, bool) {
	look := fmt.Sprintf("ping -c 5 -I %s %[2]s; ip neigh show to %[2]s", q.From, q.To)
	sent, received, rtt := r.Trips.Sent, r.Trips.Received, r.Trips.Average
	switch {
	case r.Answer == "":
		return problem{
			check: checkLinks, saw: fmt.Sprintf("%s on link %d (%s) is unreachable from %s: %s", q.peerHost, q.link, q.To, q.From, r.Silence()),
			want: "all nodes reach each other on every link", look: look, cure: r.Cure(),
		}, true
	case !r.Trips.Timed:
		return problem{
			is:    linkSetupProblem(q.peerHost, fmt.Sprint("unmeasured", q.link)),
			check: checkRTT, saw: r.Unmeasured(q.link), warn: true,
		}, true
	case rtt >= args.FailRTT:
		return problem{
			check: checkRTT, saw: fmt.Sprintf("the round-trip time to %s on link %d is %s", q.peerHost, q.link, rtt),
			want: "less than " + args.FailRTT.String() + " round trip", look: look,
			cure: "corosync needs a network with the latency of a LAN",
		}, true
	case rtt >= args.WarnRTT:
		return problem{check: checkRTT, saw: fmt.Sprintf("the round-trip time to %s on link %d is %s", q.peerHost, q.link, rtt), warn: true}, true
	case received < sent:
		return problem{check: checkRTT, saw: fmt.Sprintf("%d of %d packets to %s on link %d were lost", sent-received, sent, q.peerHost, q.link),
			cure: "check the network, because corosync is sensitive to packet loss", warn: true}, true
	}
	return problem{}, false
}

// readClocks asks all nodes for their time at once. The full read of a node takes too long to compare clocks by it.
func readClocks(ctx context.Context, t module.Target, hosts []string, now func() time.Time) ([]pve.ClockReading, error) {
	clocks, errs := make([]pve.ClockReading, len(hosts)), make([]error, len(hosts))
	began := now()
	p := pool.New().WithMaxGoroutines(64)
	for i, host := range hosts {
		p.Go(func() {
			asked := now().Sub(began)
			answer, err := members.ReadClock(ctx, t, host)
			clocks[i] = pve.NewClockReading(host, answer, asked, now().Sub(began))
			errs[i] = gates.RefuseUnread(host, err)
		})
	}
	p.Wait()
	return clocks, cmp.Or(errs...)
}
