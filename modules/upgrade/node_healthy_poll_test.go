package upgrade

import (
	"context"
	"io"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/stretchr/testify/require"
)

func TestOnlyAFullReadingEndsTheWaitForCeph(t *testing.T) {
	t.Parallel()
	var status ceph.Status
	var statusErr, nodeErr error
	fullReadings := 0
	p := healthPoll{
		readAll: func(context.Context) gates.Facts {
			fullReadings++
			return gates.Facts{Err: nodeErr, Ceph: &gates.CephFacts{Status: new(status)}}
		},
		readCephStatus: func(context.Context) (*ceph.Status, error) { return new(status), statusErr },
		judge: func(f gates.Facts) []gates.Verdict {
			return []gates.Verdict{
				{Reading: module.Reading{Gate: gates.WellAnswers, OK: f.Err == nil}},
				{Reading: module.Reading{Gate: gates.WellPGs, OK: f.Ceph.Status.PGs.Degraded == 0}},
			}
		},
		isAwaited: func(gates.Verdict) bool { return true },
	}
	for left := 30; left > 0; left-- {
		status.PGs.Degraded = left
		p.refresh(t.Context())
		require.Equal(t, left, lacksOf(p.facts.Ceph).degraded)
	}
	require.Equal(t, 2, fullReadings)

	statusErr = io.EOF
	p.refresh(t.Context())
	p.refresh(t.Context())
	require.Equal(t, 4, fullReadings)

	statusErr, nodeErr = nil, io.EOF
	status.PGs.Degraded = 0
	p.refresh(t.Context())
	require.Len(t, p.failing(), 1)
	require.Equal(t, gates.WellAnswers, p.failing()[0].Gate)
}

func TestCephStatusCanBeReadAlone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		status, err := gates.ReadCephStatus(t.Context(), cephLab(t), "pve2")
		require.NoError(t, err)
		require.Positive(t, status.PGs.Total)
	})
}
