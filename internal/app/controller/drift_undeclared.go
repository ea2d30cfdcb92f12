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
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/existing"
	"github.com/pxrun/pxrun/internal/pve/presence"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// findUndeclared reports the objects that no task declares, in the named runbook's cluster or in all clusters.
func (s *session) findUndeclared(ctx context.Context, report *drift.Report, all []drift.Planned) {
	clusters := s.doc.Site.Clusters
	if book, _ := s.doc.Runbook(s.req.Runbook); book != nil && book.Cluster != nil {
		clusters = []*inventory.Cluster{book.Cluster}
	} else if s.req.splitByCluster {
		clusters = slices.DeleteFunc(slices.Clone(clusters), func(c *inventory.Cluster) bool { return c.Name != s.req.Cluster })
	}
	for _, cluster := range clusters {
		names := slices.DeleteFunc(slices.Clone(cluster.Nodes), func(name string) bool {
			return len(s.req.Limit) > 0 && !slices.Contains(s.req.Limit, name)
		})
		conns := make([]transport.Conn, len(names))
		errs := make([]error, len(names))
		iter.Iterator[string]{MaxGoroutines: len(names)}.ForEachIdx(names, func(i int, name *string) {
			conns[i], errs[i] = s.quorateConn(ctx, *name)
		})
		var nodes []existing.Node
		reached := map[string]transport.Conn{}
		for i, name := range names {
			if why, skipped := s.excuseOffline(ctx, cluster, name, errs[i]); skipped {
				report.SkipOffline(name, s.c.Secrets.Redact(why.Text))
				continue
			}
			if errs[i] != nil {
				report.AddUnknown(drift.Place{Cluster: cluster.Name, Host: name}, errs[i], s.c.Secrets.Redact)
				continue
			}
			nodes = append(nodes, existing.Node{Name: name, Conn: conns[i]})
			reached[name] = conns[i]
		}
		everything := func(rights.Surveyor) bool { return true }
		report.Access = rights.List(report.Access, s.surveyAccess(ctx, reached, s.driftRunbooks, everything))
		report.AddUndeclared(cluster.Name, all, existing.All(ctx, s.c.Modules.All(), nodes), s.c.Secrets.Redact)
	}
}

// excuseOffline returns the acceptance of a node that could not be read because it is off.
func (s *session) excuseOffline(ctx context.Context, cluster *inventory.Cluster, node string, failure error) (checks.Excuse, bool) {
	why, accepted := checks.PolicyOf(s.acceptances(), cluster.Name).Excuses(pve.OfflineProblem(node))
	if _, silent := errors.AsType[*transport.UnreachableError](failure); !silent || !accepted {
		return why, false
	}
	return why, len(presence.FindOffline(ctx, cluster.Nodes, []string{node}, s.net.Conn)) > 0
}

// quorateConn refuses a node whose copy of /etc/pve may be old or missing.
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
