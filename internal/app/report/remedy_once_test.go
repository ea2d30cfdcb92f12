package report

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/stretchr/testify/require"
)

func TestReadinessHasACommandOnlyIfStatusLacksIt(t *testing.T) {
	const name = "crash:pve3:vm101"
	refused := module.Refusals{module.WithOverride(&module.Refusal{Problem: name, Code: reasons.Incident, Fix: rollbacks.Command}, permit.Accept(name))}
	for finding, want := range map[string]int{name: 0, "kernel:pve1": 1} {
		var r health.Report
		r.Findings = []pve.Finding{{Name: finding, Remedy: rollbacks.Command}}
		r.Readiness = []readiness.Readiness{{Problems: refused, Remedy: remedy.Merge(refused, nil, remedy.Invocation{})}}
		var out strings.Builder
		require.NoError(t, Readiness(&out, r, Look{CommandFlags: func() string { return " -i /site" }}))
		require.Equal(t, want, strings.Count(out.String(), rollbacks.Command+" -i /site"))
	}
}
