package moves

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/reach"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// Route is a way that a guest is to take.
type Route struct {
	From, To string
	// Network is the migration network; the zero value is the datacenter's.
	Network netip.Prefix
	// Streams says that memory or disks are sent, which an insecure migration does beside SSH.
	Streams bool
	// Live says that a running VM takes it.
	Live bool
}

// insecurePort is the first of the ports on which the target of an insecure migration listens. Nothing does before, so
// a refused connection shows that packets get through.
const insecurePort = 60000

// TryRoutes refuses routes that do not carry a migration, which Proxmox VE may find out only by hanging for two minutes,
// or when a guest is to return. Routes to or from a node that was not read are not tried.
// Live migrations also need the target's sshd to forward.
func TryRoutes(
	ctx context.Context, t module.Target, site *guest.Site, routes []Route, policy checks.Policy,
) (module.Refusals, error) {
	if _, changes := forecast.Last[[]pve.DatacenterDiff](forecast.Of(t)); changes {
		return nil, nil // the network may be another by then, and this is planned again
	}
	// Without a migration network, a rollback is not kept from repairing these logins.
	probes, unaddressed := routeProbes(site, routes, !t.Upgrade().RollsBack())
	if readiness.IsCheck(ctx) && site.MigrationNetwork == "" {
		thin(probes)
	}
	results, err := reach.Run(ctx, t.Conn, probes, reach.Pace{})
	if err != nil {
		return nil, err
	}
	var refusals module.Refusals
	refuse := func(p checks.Problem, r *module.Refusal) {
		r.Gate = "migration network"
		refusals = append(refusals, accept.RefuseProblem(t, policy, p, r)...)
	}
	for _, r := range unaddressed {
		refuse(routeProblem(r.Host, ""), r)
	}
	for _, from := range site.Names() {
		for _, r := range results[from] {
			if refusal := judgeRoute(from, r); r.Unread != "" {
				refusal.Saw = "unread output: " + r.Unread
				refuse(forms.Problem(from, "ssh"), refusal)
			} else if refusal != nil {
				refuse(routeProblem(from, r.Login), refusal)
			}
		}
	}
	for _, r := range bySSHD(ctx, t, site, routes) {
		refuse(checks.Problem{Check: "sshd", Node: r.Host}, r)
	}
	return refusals, nil
}

// fewLogins are all that a node of a small cluster has to try.
const fewLogins = 4

// thin keeps the frequent readiness check from logging in between all pairs of a large cluster. A key or an sshd is one node's, so
// it is enough that each source and each target takes part.
func thin(probes map[string][]reach.Probe) {
	tried := map[string]bool{}
	for _, from := range slices.Sorted(maps.Keys(probes)) {
		var kept []reach.Probe
		for _, p := range probes[from] {
			if len(kept) < fewLogins || !tried[p.Login] {
				kept, tried[p.Login] = append(kept, p), true
			}
		}
		probes[from] = kept
	}
}

const networkCheck = "migration_network"

// routeProblem is a route that carries no migration; without a target, all routes of a node.
func routeProblem(node, target string) checks.Problem {
	p := checks.Problem{Check: networkCheck, Node: node, Subject: target}
	if target != "" {
		p.Causes = []checks.Problem{routeProblem(node, ""), routeProblem(target, "")}
	}
	return p
}

// routeProbes lists what each source has to try, once for each address. A target needs exactly one address in the
// network (pve-cluster 9.1.6, CLI/pvecm.pm, mtunnel). With triesAll, a route without a migration network leads to the
// target's address in the cluster.
func routeProbes(site *guest.Site, routes []Route, triesAll bool) (map[string][]reach.Probe, module.Refusals) {
	datacenter, _ := netip.ParsePrefix(site.MigrationNetwork)
	probes := map[string][]reach.Probe{}
	var refusals module.Refusals
	for _, r := range routes {
		if !r.Network.IsValid() {
			r.Network = datacenter
		}
		from, to := site.Nodes[r.From], site.Nodes[r.To]
		if from == nil || to == nil || from.Err != nil || to.Err != nil || from == to {
			continue
		}
		addrs := lists.Filter(to.Addrs, r.Network.Contains)
		if !r.Network.IsValid() {
			member, _ := site.Members.Member(r.To)
			address, err := netip.ParseAddr(member.IP)
			if err != nil || !triesAll {
				continue
			}
			addrs = []netip.Addr{address}
		}
		if len(addrs) != 1 {
			if !slices.ContainsFunc(refusals, func(known *module.Refusal) bool { return known.Host == r.To }) {
				refusals = append(refusals, &module.Refusal{
					Host: r.To, Saw: fmt.Sprintf("%s has %d addresses in %s", r.To, len(addrs), r.Network), Want: "exactly one address",
					Look: "ip addr show to " + r.Network.String(), Fix: "correct the node's addresses, or the migration network",
				})
			}
			continue
		}
		i := slices.IndexFunc(probes[r.From], func(p reach.Probe) bool { return p.To == addrs[0] })
		if i < 0 {
			i, probes[r.From] = len(probes[r.From]), append(probes[r.From], reach.Probe{To: addrs[0], Login: r.To})
		}
		if r.Streams && site.MigrationType == "insecure" {
			probes[r.From][i].Ports = []int{insecurePort}
		}
	}
	return probes, refusals
}

// keyError matches what ssh says of a host key that it does not trust, and of a login key that is not accepted.
var keyError = lazy.Compile(`Host key verification failed|Permission denied`)

func judgeRoute(from string, r reach.Result) *module.Refusal {
	const firewall = "the firewall allows migrations only from the management networks: add this network to " +
		"[IPSET management] in /etc/pve/firewall/cluster.fw"
	fix := "check the network and sshd; " + firewall
	if keyError.MatchString(r.LoginError) {
		fix = "publish the nodes' SSH keys again; on " + from + " and on " + r.Login + ": pvecm updatecerts"
	}
	switch {
	case r.LoginError != "":
		return &module.Refusal{
			Host: from, Saw: fmt.Sprintf("%s cannot log in to %s at %s: %q", from, r.Login, r.To, r.LoginError),
			Want: "a working SSH login as root between the nodes, which migrations need",
			Look: fmt.Sprintf("on %s: ssh -o HostKeyAlias=%s -o UserKnownHostsFile=/etc/pve/nodes/%[2]s/ssh_known_hosts root@%s true; "+
				"pve-firewall status", from, r.Login, r.To),
			Fix: fix,
		}
	case r.TCP[insecurePort] == reach.Dropped:
		return &module.Refusal{
			Host: from, Saw: fmt.Sprintf("packets from %s to TCP port %d of %s (%s) are dropped", from, insecurePort, r.Login, r.To),
			Want: "TCP ports 60000 to 60050 open for insecure migrations", Look: "pve-firewall status", Fix: firewall,
		}
	}
	return nil
}
