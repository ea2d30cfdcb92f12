package controller

import (
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/health"
)

// An accept block of the site lets runs continue despite a known problem. `pxrun status` applies these acceptances too,
// and points out the stale ones: those that have expired, or whose problem is gone.

// acceptedProblems returns the problems of a cluster that the site's accept blocks and the flag --accept currently excuse.
func (m *Monitor) acceptedProblems(s *monitoredSite, cluster string) checks.Policy {
	return m.c.AcceptedProblems(s.doc, Request{Cluster: cluster, Accept: s.Request.Accept})
}

// staleAcceptances returns the stale acceptances that apply to a cluster. An acceptance that names no cluster applies to
// all, so the reports of all clusters are needed to tell that its problem is gone.
func (m *Monitor) staleAcceptances(s *monitoredSite, cluster string) []health.StaleAcceptance {
	applicable := lists.Filter(s.doc.Acceptances, func(a checks.Acceptance) bool { return a.Cluster == "" || a.Cluster == cluster })
	return health.StaleAcceptances(applicable, clusterNames(s.doc.Site), s.latestHealthReports(), m.c.Now())
}

// latestHealthReports returns one report for each cluster that has been read so far.
func (s *monitoredSite) latestHealthReports() (reports []health.Report) {
	for _, value := range s.rawReports.Range {
		report, _ := value.(health.Report)
		reports = append(reports, report)
	}
	return reports
}
