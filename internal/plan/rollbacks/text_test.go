package rollbacks_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/stretchr/testify/require"
)

func TestTheWaysOn(t *testing.T) {
	const back = "pxrun apply rollback --arg run=R -i s"
	ahead := []string{"pve1"}
	for name, tt := range map[string]struct {
		report *rollbacks.Report
		want   []string
	}{
		"no upgrade":           {nil, []string{"resume"}},
		"a way back":           {&rollbacks.Report{Ahead: ahead}, []string{"resume", back}},
		"none":                 {&rollbacks.Report{State: rollbacks.Refused}, []string{"resume"}},
		"half way back":        {&rollbacks.Report{State: rollbacks.Failed, Ahead: ahead}, []string{"resume"}},
		"all are back":         {&rollbacks.Report{State: rollbacks.Healthy}, nil},
		"an earlier node":      {&rollbacks.Report{State: rollbacks.Healthy, Ahead: ahead}, []string{back}},
		"something else fails": {&rollbacks.Report{State: rollbacks.DoneWithProblems}, []string{"pxrun status -i s"}},
	} {
		ways := tt.report.Ways("R", " -i s", rollbacks.Way{Command: "resume"})
		require.ElementsMatch(t, tt.want, lists.Map(ways, func(w rollbacks.Way) string { return w.Command }), name)
	}
}
