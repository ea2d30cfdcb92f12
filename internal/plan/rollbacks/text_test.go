package rollbacks

import (
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/stretchr/testify/require"
)

func TestTheWaysOn(t *testing.T) {
	const back = "pxrun apply rollback --arg run=R -i s"
	ahead := []string{"pve1"}
	for name, tt := range map[string]struct {
		report *Report
		want   []string
	}{
		"no upgrade":           {nil, []string{"resume"}},
		"a way back":           {&Report{Ahead: ahead}, []string{"resume", back}},
		"none":                 {&Report{State: Refused}, []string{"resume"}},
		"half way back":        {&Report{State: Failed, Ahead: ahead}, []string{"resume"}},
		"all are back":         {&Report{State: Healthy}, nil},
		"an earlier node":      {&Report{State: Healthy, Ahead: ahead}, []string{back}},
		"something else fails": {&Report{State: DoneWithProblems}, []string{"pxrun status -i s"}},
	} {
		ways := tt.report.Ways("R", " -i s", Way{Command: "resume"})
		require.ElementsMatch(t, tt.want, lists.Map(ways, func(w Way) string { return w.Command }), name)
	}
}
