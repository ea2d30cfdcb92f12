package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/failure"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
)

// `pxrun status` predicts what the loss of one node, location, corosync link or storage server would do to a cluster.
// Package failure computes that forecast. This file collects its input: the members, the guests, Ceph, and the
// locations of the nodes, such as rooms.

// predictFailures predicts the effect of each single failure. Call it after reading the cluster's health. It reuses
// the answers that wait in the connections.
func (m *Monitor) predictFailures(ctx context.Context, s *monitoredSite, cluster *inventory.Cluster, connect connectPrefetch) failure.Forecast {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(m.Timeout, readinessWithin))
	defer cancel()
	stored, _ := s.rawReports.Load(cluster.Name)
	report, _ := stored.(health.Report)
	if report.CephSilence != nil {
		return failure.Forecast{FailuresUnknown: report.CephSilence.Saw}
	}
	stored, _ = s.states.Load(cluster.Name)
	members, _ := stored.([]pve.NodeState)
	if !pve.Standalone(members) { // leave out the declared nodes that have not joined the cluster
		members = pve.MembersOf(members, pve.WantedCluster(cluster, s.doc.Site).Cluster)
	}
	c, err := readFailureModel(ctx, connect, cluster, members, m.Failures)
	if err != nil {
		return failure.Forecast{FailuresUnknown: err.Error()}
	}
	c.Replicas = report.Maintenance.Replicas
	c.SetLocations(declaredBuckets(s.doc, cluster), groupBySiteVariable(s.doc.Site, cluster, members))
	c.LocateServers(s.doc.Site)
	c.AddFindings(report.Findings, members)
	return c.Forecast()
}

// readFailureModel builds the model of a cluster from the members that have quorum. askCeph permits the round trip for Ceph's
// placement groups.
func readFailureModel(
	ctx context.Context, connect connectPrefetch, cluster *inventory.Cluster, members []pve.NodeState, askCeph bool,
) (failure.Cluster, error) {
	quorate := pve.WithQuorum(members)
	hosts := lists.Map(quorate, func(s pve.NodeState) string { return s.Host })
	if len(hosts) == 0 {
		return failure.Cluster{}, errors.New("no reachable member has quorum")
	}
	nodes := wait.All(hosts, 64, func(host string) nodeReading { return readNode(ctx, connect, host, host == hosts[0], askCeph) })
	guests, err := readGuests(ctx, connect, hosts[0])
	if err != nil {
		return failure.Cluster{}, err
	}
	var services []infra.Location
	for i, n := range nodes {
		if n.err != nil {
			return failure.Cluster{}, fmt.Errorf("%s: %w", hosts[i], n.err)
		}
		guests.Nodes[quorate[i].Hostname] = n.node
		services = append(services, n.services...)
	}
	cephCluster, err := readCeph(ctx, connect, hosts)
	if err != nil {
		return failure.Cluster{}, err
	}
	guests.ReadFiles(ctx, func(ctx context.Context, name string) (transport.Conn, error) {
		member, _ := lists.Find(quorate, func(s pve.NodeState) bool { return s.Hostname == name })
		return connect(ctx, member.Host)
	})
	c := failure.Observed(members, guests, cephCluster)
	c.SetHops(infra.FirstHops(guests, services), members)
	if askCeph && cephCluster != nil {
		from := nodes[slices.Index(hosts, cephCluster.From)]
		if c.Ceph.Groups, err = ceph.ReadGroups(ctx, from.conn); err != nil {
			c.Ceph.Unsettled = err.Error()
		}
	}
	// Add what the cluster itself depends on. First the guests that provide a service, as detected or as declared.
	const connectsByHostName = false // whether pxrun itself needs DNS does not matter to the cluster
	c.Roles = infra.Find(guests, services, connectsByHostName)
	for id, declared := range cluster.Infrastructure {
		c.Roles.Add(id, lists.Map(declared, func(role string) infra.Role { return infra.Role(role) })...)
	}
	servers := infra.FindHosts(guests, services) // the storage servers that are nodes or other machines
	for _, name := range slices.Sorted(maps.Keys(servers)) {
		c.AddServer(name, servers[name]...)
	}
	c.AddExternalServers() // one for each storage whose server is still unknown
	return c, nil
}

type nodeReading struct {
	conn     transport.Conn
	node     *guest.Node
	services []infra.Location // the addresses of the storage, DNS and other services that the node uses
	err      error
}

// readNode takes one round trip at most. The first node is also asked for what all nodes have alike.
func readNode(ctx context.Context, connect connectPrefetch, host string, first, askCeph bool) nodeReading {
	conn, err := connect(ctx, host)
	if err != nil {
		return nodeReading{err: err}
	}
	commands := []transport.Command{infra.Probe, guest.NodeProbe()}
	if first {
		commands = append(commands, guest.Probe(), ceph.ProbeCluster())
		if askCeph && slices.ContainsFunc(commands, conn.Lacks) {
			commands = append(commands, ceph.GroupsProbe(ctx))
		}
	}
	if err := conn.Prefetch(ctx, commands); err != nil {
		return nodeReading{err: err}
	}
	located, _ := conn.Run(ctx, infra.Probe) // a prefetched read cannot fail
	services, err := infra.Parse(host, located)
	return nodeReading{conn: conn, node: guest.ReadNode(ctx, host, conn), services: services, err: err}
}

func readGuests(ctx context.Context, connect connectPrefetch, host string) (*guest.Site, error) {
	conn, err := connect(ctx, host)
	if err != nil {
		return nil, err
	}
	guests, err := guest.Read(ctx, host, conn)
	if err == nil && len(guests.Unread) > 0 {
		what := slices.Min(slices.Collect(maps.Keys(guests.Unread)))
		err = fmt.Errorf("cannot read the %s on %s: %s", what, host, guests.Unread[what])
	}
	return guests, err
}

// readCeph returns nil for a cluster without Ceph.
func readCeph(ctx context.Context, connect connectPrefetch, hosts []string) (found *ceph.Cluster, err error) {
	c, err := ceph.ReadAny(ctx, hosts, func(ctx context.Context, host string) (transport.Conn, error) { return connect(ctx, host) })
	switch {
	case err != nil:
	case c.Answers: // Ceph has responded
		found = c
	case len(c.Unread) > 0, c.Conf != nil && len(c.Conf.MonHosts) > 0: // a read has failed, or Ceph is configured but silent
		err = errors.New("cannot read the state of Ceph: " + c.Silence) // why Ceph has not responded
	}
	return found, err
}

// declaredBuckets groups the nodes by the CRUSH locations in the runbooks. The CRUSH map lacks nodes without OSDs.
func declaredBuckets(doc *runbooks.Document, cluster *inventory.Cluster) map[string][]string {
	type locator interface {
		Locations() (kind string, byNode map[string]string)
	}
	groups := map[string][]string{}
	for _, book := range doc.Builds() {
		for _, t := range book.Tasks() {
			if _, locates := t.Module.NewArgs().(locator); !locates {
				continue
			}
			args, known := doc.KnownArguments(t, engine.Scope{}).(locator)
			if !known {
				continue
			}
			kind, byNode := args.Locations()
			for _, node := range lists.Filter(cluster.Nodes, func(node string) bool { return byNode[node] != "" }) {
				name := kind + " " + byNode[node]
				groups[name] = lists.AppendNew(groups[name], node)
			}
		}
	}
	return groups
}

// groupBySiteVariable groups the nodes by their host variable "site", with which users name a physical location.
func groupBySiteVariable(site *inventory.Site, cluster *inventory.Cluster, members []pve.NodeState) map[string][]string {
	groups := map[string][]string{}
	for node, name := range failure.SitesOf(site, cluster.Nodes) {
		groups["site "+name] = append(groups["site "+name], failure.NodeName(members, node))
	}
	return groups
}
