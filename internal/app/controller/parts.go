package controller

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
)

// A run works on one cluster. A request for several clusters is therefore split into parts, each with a copy of the
// request for one cluster. PlanMany, ApplyMany and DriftMany then work on the parts.

// Parts divides a request among the selected clusters of its runbook, in the order in which they are to be changed.
func (c *Controller) Parts(ctx context.Context, r Request, split Split) ([]*Part, error) {
	doc, problems, err := c.outline(ctx, r, split.After)
	if err != nil {
		return nil, err
	}
	parts, err := splitByCluster(doc, r, split)
	if err != nil && problems.HasErrors() { // otherwise each part reports them, if they concern its cluster
		err = c.showProblems(problems)
	}
	return parts, err
}

// Split says how a request is divided among clusters.
type Split struct {
	Clusters ClusterChoice
	// Drift means that a request without a runbook covers all runbooks that declare a state. Undeclared also includes
	// clusters without such a runbook.
	Drift, Undeclared bool
	// After is the error that led to the split, or nil. Its document is reused, so the files are not read again.
	After *SeveralError
}

// SeveralError is a request without a cluster for a runbook that has several. Parts splits it.
type SeveralError struct {
	Runbook  string
	Clusters []string
	doc      *runbooks.Document
}

func (e *SeveralError) Error() string {
	return fmt.Sprintf("runbook %q is for %d clusters (%s), but this command supports only one.\n"+
		"Select a cluster with --cluster NAME, or run on all clusters: pxrun apply %[1]s",
		e.Runbook, len(e.Clusters), strings.Join(e.Clusters, ", "))
}

// requireSingleCluster refuses a runbook of several clusters, unless cluster is one of them.
func requireSingleCluster(doc *runbooks.Document, runbook, cluster string) error {
	if all := runbookInfo(doc, runbook).Clusters; len(all) > 1 && !slices.Contains(all, cluster) {
		return Fail(engine.ExitInvalid, &SeveralError{runbook, all, doc})
	}
	return nil
}

// runbookInfo is zero for a runbook that the document lacks.
func runbookInfo(doc *runbooks.Document, runbook string) (info runbooks.RunbookInfo) {
	if i := slices.IndexFunc(doc.Runbooks, func(r runbooks.RunbookInfo) bool { return r.Name == runbook }); i >= 0 {
		info = doc.Runbooks[i]
	}
	return info
}

func clusterNames(site *inventory.Site) []string {
	return lists.Map(site.Clusters, func(c *inventory.Cluster) string { return c.Name })
}

// outline reads a site for its clusters and the names of its runbooks.
func (c *Controller) outline(ctx context.Context, r Request, known *SeveralError) (*runbooks.Document, diag.List, error) {
	if known != nil {
		return known.doc, nil, nil //nolint:nilerr // that error only carries the document
	}
	r.Runbook, r.Cluster, r.Arguments = "", "", nil
	return c.Read(ctx, r, false)
}

func splitByCluster(doc *runbooks.Document, r Request, split Split) (parts []*Part, err error) {
	if doc == nil || doc.Site == nil || len(doc.Site.Clusters) == 0 {
		return nil, Invalid("the files declare no cluster.\n" + addCluster)
	}
	if !split.Drift || len(r.Only) > 0 {
		if r.Runbook, err = runbookName(doc, r.Runbook); err != nil {
			return nil, err
		}
	}
	names, whose := clusterNames(doc.Site), "the site"
	if info := runbookInfo(doc, r.Runbook); !info.BuiltIn && info.Cluster != "" {
		names, whose = clustersOfRunbook(info), fmt.Sprintf("runbook %q", r.Runbook)
	}
	if err := split.Clusters.Check(names, whose); err != nil {
		return nil, err
	}
	r.splitByCluster = true
	comparesAll := r.Runbook == "" // only a drift check is still without a runbook
	if comparesAll && len(split.Clusters) == 0 && hasDriftRunbook(doc, "") {
		names = append(names, "") // a part for the runbooks without a cluster
	}
	for _, name := range names {
		r.Cluster = name
		if !split.Clusters.Has(name) {
			continue
		}
		p := &Part{Request: r, Wave: len(doc.Waves)} // a cluster without a wave comes last
		if i := slices.IndexFunc(doc.Waves, func(w schedule.Wave) bool { return slices.Contains(w.Clusters, name) }); i >= 0 && !split.Drift {
			p.Wave, p.AtOnce, p.Note = i, doc.Waves[i].MaxParallel, "wave "+doc.Waves[i].Name
		}
		if comparesAll && !split.Undeclared && !hasDriftRunbook(doc, name) {
			p.Skip, p.Note = true, "no runbook declares its state"
		}
		parts = append(parts, p)
	}
	slices.SortStableFunc(parts, func(a, b *Part) int { return cmp.Compare(a.Wave, b.Wave) })
	return parts, skipOutside(parts, doc.Site, r.Limit)
}

// clustersOfRunbook lists the clusters of a runbook; "" stands for none.
func clustersOfRunbook(info runbooks.RunbookInfo) []string {
	if len(info.Clusters) > 0 {
		return info.Clusters
	}
	return []string{info.Cluster}
}

// hasDriftRunbook reports whether drift has a runbook to compare a cluster with.
func hasDriftRunbook(doc *runbooks.Document, cluster string) bool {
	return slices.ContainsFunc(doc.Runbooks, func(info runbooks.RunbookInfo) bool {
		return !info.BuiltIn && slices.Contains(clustersOfRunbook(info), cluster) && whyExcludedFromDrift(doc, info) == ""
	})
}

// skipOutside skips the clusters that have no node in --limit. If the limit has no node of any selected cluster,
// nothing is skipped, and the limit must include a host outside all clusters.
func skipOutside(parts []*Part, site *inventory.Site, limit []string) error {
	if len(limit) == 0 {
		return nil
	}
	hosts, err := SelectHosts(site, limit)
	if err != nil && slices.ContainsFunc(site.Groups, func(g inventory.Group) bool { return g.Tag != "" }) {
		return nil //nolint:nilerr // each part checks the limit once it has selected its guests
	}
	if err != nil {
		return err
	}
	has := map[string]bool{} // the clusters with a host in the limit; "" for hosts without a cluster
	for _, name := range hosts {
		h, _ := site.Host(name) // it was selected from the site
		has[h.Cluster] = true
	}
	if !slices.ContainsFunc(parts, func(p *Part) bool { return has[p.Request.Cluster] }) {
		if has[""] {
			return nil
		}
		return Invalid("--limit %s matches no node of the selected clusters", strings.Join(limit, ","))
	}
	for _, p := range parts {
		if !has[p.Request.Cluster] {
			p.Skip, p.Note = true, "outside --limit"
		}
	}
	return nil
}
