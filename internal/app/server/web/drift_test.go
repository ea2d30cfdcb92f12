package web

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/drift"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	declared "github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/stretchr/testify/require"
)

func TestDriftIsShownWithItsTime(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		changed := drift.Difference{Kind: drift.Changed, Object: "user/ann@pve", Field: "comment", Found: "<b>"}
		var page strings.Builder
		require.NoError(t, w.pages.templates.ExecuteTemplate(&page, "drift", fleet.Drift{
			Schedule: "watch", Status: "drift", Count: 70, Checked: time.Now().Add(-3 * time.Hour),
			Differences: []drift.Known{{Difference: changed, Since: time.Now().Add(-72 * time.Hour)}},
			Unknown:     []drift.Unknown{{Place: drift.Place{Task: "site/motd", Host: "pve3"}, Reason: "no route"}},
		}))
		for _, want := range []string{"3h ago", "3d ago", "user/ann@pve", "not set", "&lt;b&gt;", "Showing 1 of 70", "site/motd on pve3"} {
			require.Contains(t, page.String(), want)
		}
	})
}

func TestAPlanListsItsFindings(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		plan := &engine.Plan{Findings: []declared.Finding{{Host: "pve2", State: declared.Stopped, Text: "<i> does not run"}}}
		var page strings.Builder
		require.NoError(t, w.pages.templates.ExecuteTemplate(&page, "plan-summary", report.NewPlanPage(plan)))
		require.Contains(t, page.String(), "pve2: &lt;i&gt; does not run")
	})
}
