package health_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/stretchr/testify/require"
)

func TestTheAdviceForDifferentVersionsFitsTheStates(t *testing.T) {
	for want, node := range map[string]nodestate.Node{
		"upgrade the nodes":    {Name: "pve1", State: nodestate.InService},
		"pxrun resume R":       {Name: "pve1", State: nodestate.HalfInstalled, Run: "R"},
		"pve1 was rolled back": {Name: "pve1", State: nodestate.RolledBack},
	} {
		findings := []pve.Finding{{Check: "release", Remedy: "upgrade the nodes"}}
		report := health.Report{States: nodestate.Nodes{node}}
		report.FitRemedies(findings)
		require.Contains(t, findings[0].Remedy, want)
	}
	stopped := health.Report{}
	stopped.Findings = []pve.Finding{{Check: "release"}, {Check: "incidents"}}
	stopped.FitRemedies(stopped.Findings)
	require.Contains(t, stopped.Findings[0].Remedy, "accept the incident")
}
