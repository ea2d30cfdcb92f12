package fleet_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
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
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// onLab is a fleet whose cluster is simulated. Goroutines stand in for its processes.
type onLab struct {
	*fleettest.World
	lab       *labkit.Target
	cfg       fleet.Config
	silent    atomic.Bool
	processes sync.WaitGroup
	signals   atomic.Pointer[controller.Interrupts] // of the latest run
}

const labSite = `
cluster "prod" {
  node "pve1" { address = "192.0.2.11" }
}
runbook "hello" {
  cluster = cluster.prod
  argument "word" {
    default   = "hello-world"
    sensitive = true
  }
  task "file" "greeting" {
    path    = "/etc/greeting"
    content = arg.word
    mode    = "0644"
  }
}
`

type silentView struct{ controller.View }

func (silentView) Report(*journal.Run) event.Sink { return report.NewJSON(io.Discard) }
func (silentView) Suspend(f func() error) error   { return f() }
func (silentView) Plan(*engine.Plan) error        { return nil }
func (silentView) Problems(diag.List) error       { return nil }
func (silentView) Info(string)                    {}
func (silentView) Warn(string)                    {}

func newLab(t *testing.T, nodes int) *labkit.Target {
	return labkit.New(t, nodes, nil)
}

func serve(t *testing.T, target *labkit.Target, site string) *onLab {
	w := &onLab{lab: target}
	t.Cleanup(w.processes.Wait)
	w.World = fleettest.New(t, fleettest.Hosts(func(ctx context.Context, host string) (transport.Conn, error) {
		if w.silent.Load() {
			return hang(ctx, host)
		}
		return target.Conn(ctx, host)
	}), func(cfg *fleet.Config) {
		require.NoError(t, os.WriteFile(filepath.Join(cfg.Sites.Files[0], "north", "site.hcl"), []byte(site), 0o600))
		cfg.Controller.View, cfg.Start = silentView{}, w.start
		cfg.Spawn = func(site controller.Request, name, _ string) (func() error, error) {
			w.processes.Go(func() {
				assert.NoError(t, must(scheduler.Open(t.Context(), cfg.Controller, site)).Work(t.Context(), name, controller.NewInterrupts()))
			})
			return func() error { return nil }, nil
		}
		w.cfg = *cfg
	})
	require.Empty(t, w.Fleet.Sites()[0].Error)
	pass(5 * time.Second)
	return w
}

func (w *onLab) start(ctx context.Context, order background.Order) (background.Outcome, error) {
	c := *w.cfg.Controller
	c.Owner = order.Owner
	signals := controller.NewInterrupts()
	w.signals.Store(signals)
	id := order.Run
	var err error
	if order.Resume {
		err = c.Resume(ctx, id, order.Request, signals)
	} else {
		id, err = c.Apply(ctx, order.Request, signals)
	}
	return background.Outcome{Run: id, Exit: controller.ExitCode(err), Error: fmt.Sprint(err)}, nil
}

func (w *onLab) plan(t *testing.T, arguments ...string) fleet.Plan {
	return must(w.Fleet.AwaitPlan(t.Context(), must(w.Fleet.StartPlan("ada", fleet.PlanRequest{Site: "north", Runbook: "hello", Arguments: arguments})).ID))
}

func (w *onLab) apply(t *testing.T, p fleet.Plan) fleet.Plan {
	return must(w.Fleet.AwaitPlan(t.Context(), must(w.Fleet.Apply("bob", p.ID)).ID))
}

func TestPlanIsAppliedExactlyAndOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := serve(t, newLab(t, 1), labSite)
		p := w.plan(t)
		w.lab.Must("pve1", "echo mine >/etc/greeting")
		require.Equal(t, fleet.PlanFailed, w.apply(t, p).State, "the host has changed")
		p = w.plan(t)
		writeSite(t, w.Dir, strings.Replace(labSite, "hello-world", "hello-earth", 1))
		require.Equal(t, fleet.PlanFailed, w.apply(t, p).State, "the files have changed")
		require.Contains(t, w.lab.Must("pve1", "cat /etc/greeting"), "mine")

		p = w.apply(t, w.plan(t, "word=hunter2-word"))
		require.Equal(t, fleet.PlanApplied, p.State, p.Error)
		require.NotContains(t, string(must(json.Marshal(p))), "hunter2")
		require.Equal(t, "hunter2-word", w.lab.Must("pve1", "cat /etc/greeting"))
		require.Equal(t, "bob via pxrun@server", w.Fleet.Runs(fleet.RunQuery{}).Runs[0].By)
		require.Equal(t, p.Plan.Digest(), must(w.Fleet.RunPlan(p.Run)).Digest())
		require.ErrorIs(t, errorOf(w.Fleet.Apply("bob", p.ID)), fleet.ErrConflict)
		require.Equal(t, fleet.PlanEmpty, w.plan(t, "word=hunter2-word").State)
	})
}

func TestAPlanKeepsItsImpact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := serve(t, newLab(t, 1), labSite)
		wanted := fleet.PlanRequest{Site: "north", Runbook: "rolling_reboot", Arguments: []string{"reboot=always"}}
		p := must(w.Fleet.AwaitPlan(t.Context(), must(w.Fleet.StartPlan("ada", wanted)).ID))
		require.Equal(t, fleet.PlanReady, p.State, p.Error)
		require.Regexp(t, `How long about \d+ min.*What stops No guest stops`, fmt.Sprint(p.Outlook.Rows))
	})
}

func TestTheStoragesOfASingleNodeAreRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := must(serve(t, newLab(t, 1), labSite).Fleet.Cluster("north", "prod")).Report
		require.True(t, r.Standalone)
		require.Positive(t, r.Storages[0].Used)
		require.Equal(t, "pve1", r.Storages[0].Fullest.Node)
	})
}

func TestSilentClusterKeepsItsLastReportAndRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := serve(t, newLab(t, 1), labSite)
		before := must(w.Fleet.Cluster("north", "prod"))
		require.NotNil(t, before.Report.Maintenance)
		w.silent.Store(true)
		pass(95 * time.Second)
		silent := w.Fleet.Clusters()[0]
		require.Equal(t, fleet.HealthUnreachable, silent.Health)
		require.Same(t, before.Report, silent.Report)
		require.Equal(t, before.Read, silent.Read)
		w.silent.Store(false)
		pass(time.Minute)
		require.Equal(t, before.Health, w.Fleet.Clusters()[0].Health)
		require.Empty(t, w.Fleet.Clusters()[0].Error)
	})
}

func TestScenarioFiringRunsOnceWithTwoServersAndATimer(t *testing.T) {
	site := strings.Replace(labSite, "  node", "node \"pve2\" { address = \"192.0.2.12\" }\nnode", 1) + `
notify "ops" {
  url = sensitive("generic://mail.invalid/ops")
  on  = ["paused"]
}
schedule "nightly" {
  runbook  = runbook.hello
  cron     = "5 0 * * *"
  timezone = "UTC"
  approval { before = "2m" }
}`
	synctest.Test(t, func(t *testing.T) {
		ctx, due := t.Context(), time.Now().Add(5*time.Minute)
		cluster := newLab(t, 2)
		cluster.Form()
		w := serve(t, cluster, site)
		other := serve(t, w.lab, site)
		paused := must(w.Fleet.PauseSchedule(ctx, "ada", "north", "nightly", "12h", "audit"))
		require.Contains(t, paused.Nights[0].Skipped, "ada via pxrun@server")
		require.Equal(t, paused.Nights[1].Due, paused.Next)
		require.Equal(t, "bob via pxrun@server", must(other.Fleet.ResumeSchedule(ctx, "bob", "north", "nightly")).ResumedBy)

		pass(time.Until(due) - 30*time.Second)
		require.Equal(t, "waiting", w.Fleet.Schedules()[0].State)
		require.ErrorIs(t, errorOf(w.Fleet.AnswerSchedule(ctx, "ada", "north", "nightly", due.AddDate(0, 0, -1), true)), fleet.ErrConflict)
		must(w.Fleet.AnswerSchedule(ctx, "ada", "north", "nightly", due, true))

		timer := scheduler.Ticker{Controller: w.cfg.Controller, Site: controller.Request{Files: []string{w.Dir}}, MaxRuns: 1}
		timer.Spawn = func(name, log string) (func() error, error) { return w.cfg.Spawn(timer.Site, name, log) }
		<-time.After(time.Until(due))
		require.NoError(t, timer.Tick(ctx))
		pass(90 * time.Second)
		for _, f := range []*fleet.Fleet{w.Fleet, other.Fleet} {
			history := f.Schedules()[0].History
			require.Len(t, history, 1)
			require.Equal(t, "ada via pxrun@server", history[0].ApprovedBy)
			require.Equal(t, []string{history[0].Run}, ids(f.Runs(fleet.RunQuery{Site: "north"})))
		}
	})
}

func TestScenarioAnotherControllersRunIsFollowedAndAnswered(t *testing.T) {
	site := strings.Replace(labSite, `task "file"`, "task \"pause\" \"look\" { prompt = \"Ready?\" }\ntask \"file\"", 1)
	synctest.Test(t, func(t *testing.T) {
		w := serve(t, newLab(t, 1), site)
		laptop, state := *w.cfg.Controller, t.TempDir()
		laptop.Owner, laptop.Detach = "eve@laptop", func(*journal.Run) error { return nil }
		laptop.StateDir = func() (string, error) { return state, nil }
		w.processes.Go(func() {
			assert.NoError(t, errorOf(laptop.Apply(t.Context(), controller.Request{Files: []string{w.Dir}, AutoApprove: true}, controller.NewInterrupts())))
		})
		pass(3 * time.Minute) // longer than a heartbeat lasts
		run := w.Fleet.Runs(fleet.RunQuery{Status: "waiting"}).Runs[0]
		require.True(t, run.Remote)
		require.ErrorIs(t, w.Fleet.Cancel(t.Context(), "ada", run.ID, false), fleet.ErrConflict)
		require.ErrorIs(t, w.Fleet.Answer(t.Context(), "ada", run.ID, "1-1-1", true), fleet.ErrConflict)
		require.NoError(t, w.Fleet.Answer(t.Context(), "ada", run.ID, run.Question.ID, true))
		answered := time.Now()
		var events []event.Event
		for u := range must(w.Fleet.Follow(t.Context(), run.ID, "")) {
			events = append(events, u.Events...)
		}
		require.Less(t, time.Since(answered), 12*time.Second)
		require.Equal(t, must(w.Store.Load(run.ID)).Events, events)
		require.Contains(t, string(must(json.Marshal(events))), "ada via pxrun@server")
		require.Equal(t, "changed", must(w.Fleet.Run(run.ID)).Status)
	})
}
