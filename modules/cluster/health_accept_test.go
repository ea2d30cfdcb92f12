package cluster

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

func TestHealthAcceptsOnlyChecksOfCeph(t *testing.T) {
	var r health.Report
	r.Findings = []pve.Finding{
		{Severity: pve.Critical, Check: "ceph", Subject: "POOL_FULL", Saw: "a pool is full"},
		{Severity: pve.Critical, Check: "storage", Saw: "POOL_FULL: a storage of that name is inactive"},
	}
	closing, _ := healthArgs{}.gate(r, healthArgs{Accept: []string{"POOL_FULL", ""}}.policy(&testkit.Target{}))
	require.Equal(t, r.Findings[1:], closing)
}
