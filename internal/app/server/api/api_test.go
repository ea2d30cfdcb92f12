package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/scheduler"
	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/fleet/fleettest"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A bubble begins on a Saturday at midnight, so this schedule asks for its approval after one minute.
const labSite = `
cluster "prod" {
  node "pve1" { address = "192.0.2.11" }
}
runbook "hello" {
  cluster = cluster.prod
  task "file" "greeting" {
    path    = "/etc/greeting"
    content = "hello"
  }
}
schedule "weekly" {
  runbook  = runbook.hello
  cron     = "1 1 * * SAT"
  timezone = "UTC"
  approval { before = "1h" }
}
`

const weekly = "/sites/north/schedules/weekly"

type quietView struct{ controller.View }

func (quietView) Info(string)              {}
func (quietView) Problems(diag.List) error { return nil }
func (quietView) Warn(string)              {}

// onLab has a cluster that answers until down is set, and a schedule that waits for an approval.
func onLab(t *testing.T, down *atomic.Bool) *client {
	target := labkit.New(t, 1, nil)
	c := newClient(t, fleettest.Hosts(func(ctx context.Context, host string) (transport.Conn, error) {
		if down.Load() {
			return nil, &transport.UnreachableError{Host: host, Cause: errors.New("no route to host")}
		}
		return target.Conn(ctx, host)
	}), func(cfg *fleet.Config) {
		require.NoError(t, os.WriteFile(filepath.Join(cfg.Sites.Files[0], "north", "site.hcl"), []byte(labSite), 0o600))
		cfg.Controller.View = quietView{}
		cfg.Spawn = func(site controller.Request, name, _ string) (func() error, error) {
			return func() error {
				return must(scheduler.Open(t.Context(), cfg.Controller, site)).Work(t.Context(), name, controller.NewInterrupts())
			}, nil
		}
	})
	require.Empty(t, c.Fleet.Sites()[0].Error)
	<-time.After(150 * time.Second)
	return c
}

func TestEveryOperationAnswersAsTheSchemaSays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := onLab(t, new(atomic.Bool))
		c.call("POST /sites/north/compare", "", 202)
		<-time.After(time.Second)
		assert.Contains(t, c.get("/sites/north/clusters/prod")["comparison"], "drift")
		planAndApply(t, c)
		operateRun(t, c)
		for _, subject := range []string{"/plans/" + c.Fleet.Plans()[0].ID, "/runs/" + c.Finished(event.OK)} {
			c.call("POST "+subject+"/changelogs", "", 202)
			<-time.After(time.Second)
			assert.Contains(t, c.get(subject+"/changelogs"), "report")
		}
		unwanted := must(c.Fleet.AwaitPlan(t.Context(), must(c.Fleet.StartPlan("ada", fleet.PlanRequest{Site: "north", Runbook: "hello"})).ID))
		c.call("POST /plans/"+unwanted.ID+"/discard", "", 200)
		c.call("POST /plans/"+unwanted.ID+"/apply", "", 409)
		operateSchedule(t, c)
		upgrade := c.Begin()
		upgrade.Emit("", "pve1", rollbacks.Installing{WayBack: true})
		c.call("POST /runs/"+upgrade.ID()+"/rollback", "", 409)
		upgrade.End(event.Failed)
		c.call("POST /runs/"+upgrade.ID()+"/rollback", "", 202)
		require.NoError(t, c.audit.Record(access.Entry{Act: "run.cancel", Outcome: access.Done, Person: access.Person{Name: "ada", Role: access.Operate}}))
		assert.Len(t, c.get("/audit")["entries"], 1)
		assert.Contains(t, c.get("/sites/north/clusters/prod"), "report")
		assert.Empty(t, c.get("/rollouts")["rollouts"])
		for _, path := range []string{"/openapi.json", "/me", "/sites", "/sites/north", "/clusters", "/plans", "/schedules", "/runs", "/webhooks"} {
			c.get(path)
		}
		for _, op := range (handlers{}).operations() {
			if op.media == mediaJSON && op.Verify == nil { // the others have their own tests
				assert.True(t, c.succeeded[op.Pattern], "%s is not tested", op.Pattern)
			}
		}
	})
}

func planAndApply(t *testing.T, c *client) {
	plan := "/plans/" + c.call("POST /plans", `{"site":"north","runbook":"hello"}`, 202)["id"].(string)
	assert.Equal(t, "ready", c.get(plan + "?wait=25")["state"])
	c.call("POST "+plan+"/apply", "", 202)
	assert.NotEmpty(t, c.get(plan + "?wait=25")["run"])
	c.call("POST "+plan+"/apply", "", 409)
	require.Len(t, c.Orders(), 1)
	assert.Contains(t, c.Orders()[0].Owner, "ada")
}

func operateRun(t *testing.T, c *client) {
	r := c.Begin()
	run := "/runs/" + r.ID()
	r.Emit("greeting", "pve1", event.Output{Line: "written"})
	answer := r.Ask("pve1")
	question := c.get(run)["question"].(object)["id"]
	assert.Len(t, c.get("/runs?status=waiting")["runs"], 1)
	c.call("POST "+run+"/answer", `{"question":"stale","approve":true}`, 409)
	c.call("POST "+run+"/answer", fmt.Sprintf(`{"question":%q,"approve":false}`, question), 200)
	assert.False(t, (<-answer).Yes)
	c.call("POST "+run+"/cancel", `{"now":true}`, 202)
	r.Kill()
	<-time.After(time.Second)
	assert.Equal(t, r.ID(), c.call("POST "+run+"/resume", "", 202)["run"])
	assert.Contains(t, c.get(run + "/logs/pve1?from=0")["text"], "written")
	assert.Empty(t, c.get(run + "/logs/pve1?to=0")["text"])
	for _, part := range []string{"/report", "/plan", "/logs"} {
		c.get(run + part)
	}
}

func operateSchedule(t *testing.T, c *client) {
	require.Equal(t, "waiting", c.get(weekly)["state"])
	assert.Equal(t, "rejected", c.call("POST "+weekly+"/answer", `{"due":"2000-01-01T01:01:00Z","approve":false}`, 200)["state"])
	assert.Equal(t, "paused", c.call("POST "+weekly+"/pause", `{"until":"48h","reason":"audit"}`, 200)["state"])
	assert.NotContains(t, c.call("POST "+weekly+"/resume", "", 200), "pause")
	c.call("POST "+weekly+"/start", `{"force":true}`, 202)
	assert.True(t, c.Orders()[len(c.Orders())-1].Force)
}

func TestBadRequestsAreRefused(t *testing.T) {
	c := newClient(t)
	c.role = access.Operate
	for _, bad := range []struct {
		target, body string
		status       int
		detail       string
	}{
		{"POST /plans", ``, 400, `"site" is required`},
		{"POST /plans", `null`, 400, "one valid JSON object"},
		{"POST /plans", `{"site":"north"} {}`, 400, "one valid JSON object"},
		{"POST /plans", `{"Site":"north"}`, 400, `unknown field "Site": use site, runbook`},
		{"POST /plans", `{"site":"north","arguments":{"a":"b"}}`, 400, "must be an array"},
		{"POST /plans", `{"site":"north","arguments":["a=b"]}`, 403, "administer"},
		{"POST /plans", `{"site":"north","accept":["time:pve1"]}`, 403, "administer"},
		{"POST /runs/x/resume", `{"accept":["time:pve1"]}`, 403, "administer"},
		{"POST /plans", `{"site":"south"}`, 404, "no site"},
		{"POST /runs/x/answer", `{"question":"q"}`, 400, `"approve" is required`},
		{"POST /runs/x/answer", `{"question":"q","approve":null}`, 400, "true or false"},
		{"POST /runs/x/answer", `{"question":"q","approve":false,"approve":true}`, 400, "more than once"},
		{"POST /runs/x/cancel?now=true", ``, 400, "does not accept query"},
		{"POST " + weekly + "/start", `{"force":true}`, 403, "administer"},
		{"POST " + weekly + "/answer", `{"due":"Sunday","approve":true}`, 400, "must be a time"},
		{"POST " + weekly + "/pause", ``, 502, "pve1"},
		{"GET /runs?state=failed", ``, 400, "unknown parameter"},
		{"GET /runs?limit=501", ``, 400, "from 1 to 500"},
		{"GET /runs?site=a&site=b", ``, 400, "more than once"},
		{"GET /runs/x/logs/pve1?from=1&to=2", ``, 400, "not both"},
		{"GET /runs/..%2Fserver/events", ``, 404, "no run"},
	} {
		assert.Contains(t, c.call(bad.target, bad.body, bad.status)["detail"], bad.detail)
	}
	c.header.Set("Content-Type", "text/plain")
	c.call("POST /plans", `{"site":"north"}`, 415)
	assert.Empty(t, c.Orders())
	assert.Empty(t, c.Fleet.Plans())
}

func TestMetricsFollowTheLastAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var down atomic.Bool
		c := onLab(t, &down)
		scrape := func() []string {
			w := httptest.NewRecorder()
			c.mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
			return strings.Split(w.Body.String(), "\n")
		}
		var status strings.Builder
		require.NoError(t, report.Metrics(&status, report.Cluster{Site: "north", Report: *c.Fleet.Clusters()[0].Report}))
		assert.Subset(t, scrape(), strings.Split(status.String(), "\n"))

		c.Finished(event.Failed)
		c.Begin().Ask("pve1")
		assert.Subset(t, scrape(), []string{
			`pxrun_runs{site="north",status="failed"} 1`,
			`pxrun_runs{site="",status="failed"} 0`,
			`pxrun_approvals_waiting{site="north"} 2`,
			`pxrun_schedule_last_success_timestamp_seconds{schedule="weekly",site="north"} 0`,
			`pxrun_schedule_state{schedule="weekly",site="north",state="waiting"} 1`,
			`pxrun_node_reachable{cluster="prod",site="north",node="pve1"} 1`,
		})

		down.Store(true)
		c.Fleet.Reload(t.Context()) // drops the connections
		<-time.After(10 * time.Second)
		assert.Subset(t, scrape(), []string{
			`pxrun_node_reachable{cluster="prod",site="north",node="pve1"} 0`,
			`pxrun_cluster_reachable{cluster="prod",site="north"} 0`,
			fmt.Sprint(`pxrun_cluster_reading_age_seconds{cluster="prod",site="north"} `, time.Since(c.Fleet.Clusters()[0].Read).Seconds()),
		})
	})
}
