package controller

import (
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/health"
)

// policy is what the site and the command accept for a cluster now.
func (m *Monitor) policy(s *monitoredSite, cluster string) checks.Policy {
	return m.c.AcceptedProblems(s.doc, Request{Cluster: cluster, Accept: s.Request.Accept})
}

// staleAcceptances returns a cluster's acceptances that have expired or whose problem is gone, judged by the latest
// reports of all clusters.
func (m *Monitor) staleAcceptances(s *monitoredSite, cluster string) []health.StaleAcceptance {
	var reports []health.Report
	for _, kept := range s.reports.Range {
		report, _ := kept.(health.Report)
		reports = append(reports, report)
	}
	own := lists.Filter(s.doc.Acceptances, func(a checks.Acceptance) bool { return a.Cluster == "" || a.Cluster == cluster })
	return health.StaleAcceptances(own, clusterNames(s.doc.Site), reports, m.c.Now())
}
