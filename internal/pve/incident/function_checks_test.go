package incident

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/pve/function"
	"github.com/stretchr/testify/require"
)

func TestASoakAcceptsRecentReportsFromBeforeTheInstallation(t *testing.T) {
	for name, c := range map[string]struct {
		function string
		reported time.Time
		works    bool
	}{
		"recent statistics":     {function.Statistics, second(590), true},
		"recent storage report": {function.OfStorage("nas"), second(590), true},
		"stale report":          {function.Statistics, second(400), false},
		"no report":             {function.Statistics, time.Time{}, false},
		"failed API request":    {function.API, second(590), false},
	} {
		t.Run(name, func(t *testing.T) {
			n := node{hostname: "pve1"}
			n.tried.results = map[string]function.Result{c.function: {Failure: "failed"}}
			n.tried.reports = function.Reports{
				Now:     second(600),
				NewCode: second(595),
				Last:    map[string]map[string]time.Time{"pve1": {c.function: c.reported}},
			}

			n.acceptRecentReports()

			require.Equal(t, c.works, n.tried.results[c.function].Failure == "")
		})
	}
}
