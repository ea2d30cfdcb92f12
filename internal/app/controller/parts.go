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
	doc, problems, err := c.readClustersAndRunbooks(ctx, r, split.After)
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
	// Clusters is the value of --cluster. If it is empty, all clusters are selected.
	Clusters ClusterChoice
	// Drift marks a drift check. Without a runbook, it covers all runbooks that declare a state.
	Drift bool
	// Undeclared makes a drift check include the clusters that have no such runbook.
	Undeclared bool
	// After is set if the command has first tried a single run, which failed because the runbook has several clusters.
	// That error carries the loaded site, so the files are not read again.
	After *SeveralError
}

// readClustersAndRunbooks reads a site for its clusters and the names of its runbooks.
func (c *Controller) readClustersAndRunbooks(ctx context.Context, r Request, known *SeveralError) (*runbooks.Document, diag.List, error) {
	if known != nil {
		return known.doc, nil, nil //nolint:nilerr // that error only carries the document
	}
	r.Runbook, r.Cluster, r.Arguments = "", "", nil
	return c.Read(ctx, r, WithoutSecrets)
}

// splitByCluster creates a part for each selected cluster, sorted by wave.
func splitByCluster(doc *runbooks.Document, r Request, split Split) (parts []*Part, err error) {
	if doc == nil || doc.Site == nil || len(doc.Site.Clusters) == 0 {
		return nil, Invalid("the files declare no cluster.\n" + addCluster)
	}
	if needsOneRunbook := !split.Drift || len(r.Only) > 0; needsOneRunbook {
		if r.Runbook, err = runbookName(doc, r.Runbook); err != nil {
			return nil, err
		}
	}
	clusters, err := split.selectClusters(doc, r)
	if err != nil {
		return nil, err
	}
	r.splitByCluster = true
	for _, name := range clusters {
		r.Cluster = name
		parts = append(parts, split.newPart(doc, r))
	}
	slices.SortStableFunc(parts, func(a, b *Part) int { return cmp.Compare(a.Wave, b.Wave) })
	return parts, skipPartsOutsideLimit(parts, doc.Site, r.Limit)
}

// outsideClusters takes the place of a cluster's name for the hosts and runbooks that belong to no cluster.
const outsideClusters = ""

// checksAllRunbooks reports whether r is a drift check of every runbook that declares a state.
func (split Split) checksAllRunbooks(r Request) bool { return split.Drift && r.Runbook == "" }

// selectClusters applies --cluster to the clusters that the runbook names, or else to those of the site.
func (split Split) selectClusters(doc *runbooks.Document, r Request) ([]string, error) {
	names, owner := clusterNames(doc.Site), "the site"
	if info := runbookInfo(doc, r.Runbook); !info.BuiltIn && info.Cluster != outsideClusters {
		names, owner = clustersOfRunbook(info), fmt.Sprintf("runbook %q", r.Runbook)
	}
	if err := split.Clusters.Check(names, owner); err != nil {
		return nil, err
	}
	checksWholeSite := split.checksAllRunbooks(r) && len(split.Clusters) == 0
	if checksWholeSite && hasDriftRunbook(doc, outsideClusters) {
		names = append(names, outsideClusters)
	}
	return lists.Filter(names, split.Clusters.Has), nil
}

// newPart creates the part for r.Cluster. A drift check changes nothing, so it ignores the waves.
func (split Split) newPart(doc *runbooks.Document, r Request) *Part {
	p := &Part{Request: r, Wave: len(doc.Waves)} // a cluster without a wave comes last
	wave := slices.IndexFunc(doc.Waves, func(w schedule.Wave) bool { return slices.Contains(w.Clusters, r.Cluster) })
	if wave >= 0 && !split.Drift {
		p.Wave = wave
		p.AtOnce = doc.Waves[wave].MaxParallel
		p.Note = "wave " + doc.Waves[wave].Name
	}
	if split.checksAllRunbooks(r) && !split.Undeclared && !hasDriftRunbook(doc, r.Cluster) {
		p.Unplanned, p.Note = true, "no runbook declares its state"
	}
	return p
}

// clustersOfRunbook lists the clusters of a runbook. If it has none, the only entry is outsideClusters.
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

// skipPartsOutsideLimit marks the parts whose cluster has no host in --limit as skipped. If that would skip every part, the limit
// is an error, unless it names a host outside all clusters: any part may have tasks for that host, so none is skipped.
func skipPartsOutsideLimit(parts []*Part, site *inventory.Site, limit []string) error {
	if len(limit) == 0 {
		return nil
	}
	hosts, err := SelectHosts(site, limit)
	if err != nil {
		// Guests that are selected by tag are not in the inventory yet, and the limit may name one of them.
		if slices.ContainsFunc(site.Groups, func(g inventory.Group) bool { return g.Tag != "" }) {
			return nil // each part checks the limit once it has selected its guests
		}
		return err
	}
	hasHostInLimit := map[string]bool{} // by cluster
	for _, name := range hosts {
		h, _ := site.Host(name) // it was selected from the site
		hasHostInLimit[h.Cluster] = true
	}
	outside := lists.Filter(parts, func(p *Part) bool { return !hasHostInLimit[p.Request.Cluster] })
	if len(outside) == len(parts) {
		if hasHostInLimit[outsideClusters] {
			return nil
		}
		return Invalid("--limit %s matches no node of the selected clusters", strings.Join(limit, ","))
	}
	for _, p := range outside {
		p.Unplanned, p.Note = true, "outside --limit"
	}
	return nil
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
func runbookInfo(doc *runbooks.Document, runbook string) runbooks.RunbookInfo {
	return lists.First(doc.Runbooks, func(r runbooks.RunbookInfo) bool { return r.Name == runbook })
}

func clusterNames(site *inventory.Site) []string {
	return lists.Map(site.Clusters, func(c *inventory.Cluster) string { return c.Name })
}
