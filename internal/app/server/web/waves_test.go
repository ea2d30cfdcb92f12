package web

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/background"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/scheduler"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/fleet/fleettest"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	simulated "github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// Simulated time begins on Saturday, 1 January 2000, at midnight in UTC.
const wavesSite = `
cluster "staging" {
  node "pve1" { address = "192.0.2.11" }
}
cluster "berlin" {
  node "pve2" { address = "192.0.2.12" }
}
cluster "tokyo" {
  node "pve3" { address = "192.0.2.13" }
}
runbook "base" {
  clusters = [cluster.berlin, cluster.tokyo]
  task "file" "greeting" {
    path    = "/etc/greeting"
    content = cluster.name
  }
}
runbook "up" {
  clusters = "*"
  task "upgrade" "all" {}
}
wave "first" {
  clusters = [cluster.staging]
  soak     = "36h"
}
wave "second" { clusters = [cluster.berlin] }
wave "third" { clusters = "*" }
schedule "weekly" {
  runbook     = runbook.up
  clusters    = "*"
  cron        = "fri 02:00"
  later_waves = "0 2 * * *"
  timezone    = "UTC"
  window      = "4h"
}
`

type silentView struct{ controller.View }

func (silentView) Report(*journal.Run) event.Sink { return report.NewJSON(io.Discard) }
func (silentView) Suspend(f func() error) error   { return f() }
func (silentView) Plan(*engine.Plan) error        { return nil }
func (silentView) Problems(diag.List) error       { return nil }
func (silentView) Info(string)                    {}
func (silentView) Warn(string)                    {}

// onWaves serves three clusters of the lab. A run ends before the request that starts it.
func onWaves(t *testing.T) (*world, *labkit.Target) {
	lab := labkit.New(t, 3, func(spec *simulated.Spec) {
		for i := range spec.Hosts {
			spec.Hosts[i].Subscription = "pve1c-0123456789"
		}
	})
	require.NoError(t, lab.Lab.AddUpdates(nil, "pve-manager=9.1.9"))
	return newWorld(t, fleettest.Hosts(lab.Conn), func(cfg *fleet.Config) {
		require.NoError(t, os.WriteFile(filepath.Join(cfg.Sites.Files[0], "north", "site.hcl"), []byte(wavesSite), 0o600))
		c := cfg.Controller
		c.View = silentView{}
		cfg.Start = func(ctx context.Context, order background.Order) (background.Outcome, error) {
			if order.Schedule == "" {
				id, err := c.Apply(ctx, order.Request, controller.NewInterrupts())
				return background.Outcome{Run: id}, err
			}
			order.Request.AutoApprove = true
			s, err := scheduler.Open(ctx, c, order.Request)
			if err == nil {
				err = s.Run(ctx, order.Schedule, false, controller.NewInterrupts())
			}
			return background.Outcome{}, err
		}
	}), lab
}

// member is the text of a cluster's row in the waves.
func (w *world) member(cluster string) string {
	_, row, _ := strings.Cut(w.get("/schedules"), `id="member/north/weekly.`+cluster+`">`)
	row, _, _ = strings.Cut(row, "</tr>")
	return strings.Join(strings.Fields(regexp.MustCompile(`<.*?>`).ReplaceAllString(row, " ")), " ")
}

func TestScenarioThePagesShowTheWaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, lab := onWaves(t)
		night := func(day int) string { return date(time.Date(2000, 1, day, 2, 0, 0, 0, time.UTC).Local(), time.Now()) }
		act := func(cluster, action string) {
			page := "/schedules/north/weekly." + cluster
			w.submit(page, page+"/"+action, "")
		}
		require.Regexp(t, `^pending staging .* 9\.1\.8 \S+-pve `, w.member("staging"))
		require.Contains(t, w.member("staging"), night(7))
		require.Contains(t, w.member("berlin"), "wave first must be upgraded first")

		act("staging", "start")
		pass(3 * time.Minute)
		require.Regexp(t, `^soaking staging .* soaks until .* 9\.1\.9 `, w.member("staging"))
		require.Regexp(t, `^pending berlin .* 9\.1\.8 `, w.member("berlin"))
		require.Contains(t, w.member("berlin"), night(3), "the first firing after the soak")
		require.Contains(t, w.member("tokyo"), "wave second must be upgraded first")
		require.Contains(t, w.get("/"), "No run or plan is waiting")

		act("berlin", "pause")
		require.Regexp(t, `schedule paused .* none$`, w.member("berlin"))
		act("berlin", "resume")

		require.NoError(t, lab.Lab.AddUpdates(nil, "pve-manager=9.1.10"))
		lab.Must("pve1", "apt-get update && DEBIAN_FRONTEND=noninteractive apt-get -y dist-upgrade")
		pass(2 * time.Minute)
		require.Regexp(t, `^held berlin .* after the hold$`, w.member("berlin"))
		for _, page := range []string{"/", "/schedules", "/schedules/north/weekly.tokyo"} {
			require.Contains(t, w.get(page), "on hold:</b> the packages or running kernels of cluster staging have changed")
		}
		require.Contains(t, w.get("/schedules"), "To start a new round now: pxrun schedule run weekly")
		require.Contains(t, w.get("/"), "Waiting for you")
	})
}

func TestScenarioTheNextUpgradeHeedsASoakThatEndsInAWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := onWaves(t)
		file := filepath.Join(w.Dir, "site.hcl")
		require.NoError(t, os.WriteFile(file, []byte(strings.Replace(wavesSite, "36h", "27h", 1)), 0o600))
		pass(5 * time.Second)
		w.submit("/schedules/north/weekly.staging", "/schedules/north/weekly.staging/start", "")
		pass(3 * time.Minute)
		waves := w.Fleet.Rollouts()[0].Waves
		require.NotZero(t, waves[0].Members[0].Soaked)
		require.Equal(t, waves[0].Members[0].Soaked, waves[1].Members[0].Next)
	})
}

func TestScenarioARunbookOfSeveralClustersIsAppliedToOneAndComparedWithEach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, lab := onWaves(t)
		const form = "/runbooks/north/base?cluster=tokyo"
		require.Contains(t, w.get(form), "<option selected>tokyo</option>")
		require.NotContains(t, w.get(form), "staging")
		refusal := w.do(http.MethodPost, "/plans", url.Values{"site": {"north"}, "runbook": {"base"}})
		require.Contains(t, refusal.Body.String(), "choose a cluster for runbook base: berlin, tokyo")

		plan := w.submit(form, "/plans", "cluster=tokyo")
		pass(10 * time.Second)
		w.submit(plan, plan+"/apply", "")
		pass(time.Minute)
		require.Equal(t, "tokyo", lab.Must("pve3", "cat /etc/greeting"))
		lab.Must("pve2", "test ! -e /etc/greeting")

		w.submit("/clusters/north/tokyo", "/clusters/north/tokyo/compare", "")
		pass(time.Minute)
		for name, want := range map[string]string{"berlin": "drift", "tokyo": "ok"} {
			c, err := w.Fleet.Cluster("north", name)
			require.NoError(t, err)
			require.NotNil(t, c.Comparison.Drift, c.Comparison.Error)
			require.Equal(t, want, c.Comparison.Drift.Status, name)
		}
	})
}
