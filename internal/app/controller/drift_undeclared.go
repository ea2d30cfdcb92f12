package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sourcegraph/conc/iter"

	"github.com/pxrun/pxrun/internal/app/drift"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/existing"
	"github.com/pxrun/pxrun/internal/pve/presence"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// A drift check normally compares only what the site's tasks declare, so it misses a storage that somebody has added by
// hand. This file finds such objects: it lets the modules list what exists on the nodes, and reports what no task declares.

// findUndeclared adds the undeclared objects to a report. declared has the plans of the site's runbooks.
func (s *session) findUndeclared(ctx context.Context, report *drift.Report, declared []drift.Planned) {
	for _, cluster := range s.clustersToSearchForUndeclared() {
		nodes := s.connectForListing(ctx, report, cluster)
		report.Access = rights.List(report.Access, s.listAllAccessRights(ctx, nodes))
		objects := existing.All(ctx, s.c.Modules.All(), nodes)
		report.AddUndeclared(cluster.Name, declared, objects, s.c.Secrets.Redact)
	}
}

func (s *session) clustersToSearchForUndeclared() []*inventory.Cluster {
	all := s.doc.Site.Clusters
	if named, _ := s.doc.Runbook(s.req.Runbook); named != nil && named.Cluster != nil {
		return []*inventory.Cluster{named.Cluster}
	}
	if s.req.splitByCluster { // The command makes a separate request for each cluster.
		return lists.Filter(all, func(c *inventory.Cluster) bool { return c.Name == s.req.Cluster })
	}
	return all
}

// connectForListing connects in parallel to the nodes that --limit allows. It returns the usable nodes, and notes the others
// in the report.
func (s *session) connectForListing(ctx context.Context, report *drift.Report, cluster *inventory.Cluster) (usable []existing.Node) {
	names := lists.Filter(cluster.Nodes, func(name string) bool { return len(s.req.Limit) == 0 || slices.Contains(s.req.Limit, name) })
	conns := make([]transport.Conn, len(names))
	errs := make([]error, len(names))
	iter.Iterator[string]{MaxGoroutines: len(names)}.ForEachIdx(names, func(i int, name *string) {
		conns[i], errs[i] = s.quorateConn(ctx, *name)
	})
	for i, name := range names {
		excuse, isExcused := s.excuseOffline(ctx, cluster, name, errs[i])
		switch {
		case isExcused:
			report.SkipOffline(name, s.c.Secrets.Redact(excuse.Text))
		case errs[i] != nil:
			report.AddUnknown(drift.Place{Cluster: cluster.Name, Host: name}, errs[i], s.c.Secrets.Redact)
		default:
			usable = append(usable, existing.Node{Name: name, Conn: conns[i]})
		}
	}
	return usable
}

// quorateConn connects to a node. It fails if the node's copy of /etc/pve may be old or missing.
func (s *session) quorateConn(ctx context.Context, node string) (transport.Conn, error) {
	conn, err := s.net.Conn(ctx, node)
	if err != nil {
		return nil, err
	}
	read := transport.Command{Argv: []string{"timeout", "10", "cat", "/etc/pve/.members"}, Timeout: 30 * time.Second}
	switch r, err := conn.Run(ctx, read); {
	case err != nil:
		return nil, err
	case r.Exit != 0:
		return nil, fmt.Errorf("%s: %w", node, r.Err(read))
	case strings.Contains(string(r.Stdout), `"quorate": 0`):
		return nil, fmt.Errorf("%s has no quorum", node)
	}
	return conn, nil
}

// excuseOffline reports whether a failure to connect can be ignored: the node is switched off, and the user has accepted that.
func (s *session) excuseOffline(ctx context.Context, cluster *inventory.Cluster, node string, failure error) (checks.Excuse, bool) {
	why, accepted := checks.PolicyOf(s.acceptances(), cluster.Name).Excuses(pve.OfflineProblem(node))
	if _, silent := errors.AsType[*transport.UnreachableError](failure); !silent || !accepted {
		return why, false
	}
	return why, len(presence.FindOffline(ctx, cluster.Nodes, []string{node}, s.net.Conn)) > 0
}

// listAllAccessRights surveys who has access to the nodes. It includes the kinds of access that the site does not manage.
func (s *session) listAllAccessRights(ctx context.Context, nodes []existing.Node) []rights.Right {
	conns := map[string]transport.Conn{}
	for _, node := range nodes {
		conns[node.Name] = node.Conn
	}
	everyKind := func(rights.Surveyor) bool { return true }
	return s.surveyAccess(ctx, conns, s.comparedRunbooks, everyKind)
}
