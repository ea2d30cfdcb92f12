package web

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/background"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/fleet/fleettest"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// upgradeWorld has a simulated cluster with a pending update. Goroutines stand in for the processes of its runs.
type upgradeWorld struct {
	*world
	lab        *labkit.Target
	controller *controller.Controller
	processes  sync.WaitGroup
}

func newUpgradeWorld(t *testing.T) *upgradeWorld {
	w := &upgradeWorld{lab: labkit.New(t, 3, func(spec *lab.Spec) {
		for i := range spec.Hosts {
			spec.Hosts[i].Subscription = "pve1c-0123456789"
		}
	})}
	t.Cleanup(w.processes.Wait)
	w.lab.Form()
	require.NoError(t, w.lab.Lab.AddUpdates(nil, "pve-manager=9.1.9"))
	w.world = newWorld(t, fleettest.Hosts(w.lab.Conn), func(cfg *fleet.Config) {
		site := strings.ReplaceAll(fleettest.Site, "prod", "lab")
		require.NoError(t, os.WriteFile(filepath.Join(cfg.Sites.Files[0], "north", "site.hcl"), []byte(site), 0o600))
		cfg.Controller.View, cfg.Start, w.controller = silentView{}, w.start, cfg.Controller
	})
	return w
}

func (w *upgradeWorld) start(_ context.Context, order background.Order) (background.Outcome, error) {
	outcomes := make(chan background.Outcome, 2)
	c := *w.controller
	c.Owner = order.Owner
	c.Detach = func(run *journal.Run) error {
		outcomes <- background.Outcome{Detached: true, Run: run.ID()}
		return nil
	}
	w.processes.Go(func() {
		var err error
		if order.Resume {
			err = c.Resume(w.t.Context(), order.Run, order.Request, controller.NewInterrupts())
		} else {
			order.Run, err = c.Apply(w.t.Context(), order.Request, controller.NewInterrupts())
		}
		outcomes <- background.Outcome{Run: order.Run, Exit: controller.ExitCode(err), Error: fmt.Sprint(err)}
	})
	return <-outcomes, nil
}

// upgrade starts an upgrade, and returns the ID of its run.
func (w *upgradeWorld) upgrade(arguments url.Values) string {
	w.t.Helper()
	arguments.Set("site", "north")
	arguments.Set("runbook", "rolling_upgrade")
	return w.apply(w.plan(arguments).ID)
}

func (w *upgradeWorld) apply(id string) string {
	w.t.Helper()
	plan, err := w.Fleet.AwaitPlan(w.t.Context(), id)
	require.NoError(w.t, err)
	require.Equal(w.t, fleet.PlanReady, plan.State, plan.Error)
	w.submit("/plans/"+id, "/plans/"+id+"/apply", "")
	plan, err = w.Fleet.AwaitPlan(w.t.Context(), id)
	require.NoError(w.t, err)
	require.NotEmpty(w.t, plan.Run, plan.Error)
	return plan.Run
}

// awaitEnd also leaves the server time to read the cluster.
func (w *upgradeWorld) awaitEnd(id string) fleet.RunDetail {
	w.t.Helper()
	w.processes.Wait()
	pass(15 * time.Second)
	run, err := w.Fleet.Run(id)
	require.NoError(w.t, err)
	return run
}

func TestScenarioStopDuringAnInstallationAndResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newUpgradeWorld(t)
		w.lab.Fault(lab.Fault{Kind: "slow", Target: "pve1", Value: "3m", Phase: "apt:unpack"})
		id := w.upgrade(url.Values{"arg.soak": {"0s"}})
		path := "/runs/" + id
		pass(30 * time.Second)

		w.submit(path, path+"/cancel", "")
		pass(5 * time.Second)
		require.Equal(t, map[string]int{fleet.StatusStopping: 1}, w.Fleet.Runs(fleet.RunQuery{Status: "running"}).ByStatus)
		w.submit(path, path+"/cancel", "now=true")
		assert.Equal(t, "cancelled", w.awaitEnd(id).Status)
		assert.Contains(t, w.get("/"), path+`">Review the run`)

		w.submit(path, path+"/resume", "")
		assert.Regexp(t, `id="resume-wait".*pve1.*still being installed`, w.get(path))
		w.submit(path, path+"/cancel", "")
		run := w.awaitEnd(id)
		assert.Equal(t, "cancelled", run.Status)
		require.True(t, run.CanResume)

		w.submit(path, path+"/resume", "")
		assert.Equal(t, "running", w.Fleet.Runs(fleet.RunQuery{}).Runs[0].Status, "the cancellation was for the earlier resume")
		assert.Equal(t, "changed", w.awaitEnd(id).Status)
		assert.Contains(t, w.get(path), "Installed on pve1, pve2, pve3")
		assert.NotContains(t, w.get("/"), "Review the run")
	})
}

func TestScenarioARefusedApprovalIsNoFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newUpgradeWorld(t)
		id := w.upgrade(url.Values{"arg.soak": {"0s"}, "arg.pause": {"after_first"}})
		path := "/runs/" + id
		for w.Fleet.Runs(fleet.RunQuery{Status: "running"}).ByStatus["running"] > 0 {
			pass(5 * time.Second)
		}
		w.submit(path, path+"/answer", "answer=refuse")
		run := w.awaitEnd(id)
		assert.Equal(t, "ada via pxrun@server", run.RejectedBy)
		assert.NotRegexp(t, `class="(verdict|badge) bad"|class="primary">Plan the rollback|id="errors"|instead, fix the cause`, w.get(path))
		assert.Contains(t, w.get(path), `id="resume"`)
		assert.NotRegexp(t, `id="(trouble|failed-)`, w.get("/"))
	})
}

func TestScenarioCrashedGuestsAreNamedUntilTheyRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newUpgradeWorld(t)
		for i, node := range []string{"pve1", "pve1", "pve2", "pve3"} {
			require.NoError(t, w.lab.Lab.AddGuest(t.Context(), node, guest.Spec{ID: 100 + i, Name: fmt.Sprint("web", i), Running: true}))
		}
		w.lab.Fault(lab.Fault{Kind: "guest-crash", Package: "pve-manager=9.1.9", Phase: "guest:arrived:vm", Every: true})
		w.lab.Fault(lab.Fault{Kind: "fail", Value: "QEMU exited", Package: "pve-manager=9.1.9", Phase: "guest:start:vm", Nth: 2, Every: true})  // the first is a migration
		noStart, err := w.lab.Lab.AddFault(lab.Fault{Kind: "fail", Value: "QEMU exited", Target: "pve1", Phase: "guest:start:vm", Every: true}) // nor on its old node
		require.NoError(t, err)
		id := w.upgrade(url.Values{})
		run := w.awaitEnd(id)
		require.Equal(t, "failed", run.Status)
		page, err := w.Fleet.Report(id)
		require.NoError(t, err)
		require.NotEmpty(t, page.Down)
		for _, path := range []string{"/", "/runs/" + id} {
			for _, g := range page.Down {
				assert.Regexp(t, fmt.Sprintf(`class="guest-down">.*vm %d .*qm start %[1]d`, g.ID), w.get(path), path)
			}
		}
		assert.NotContains(t, w.get("/runs/"+id), "restarted no guest")
		assert.NotContains(t, w.get("/clusters/north/lab"), "Healthy now")

		require.NoError(t, w.lab.Lab.ClearFault(noStart))
		plan := strings.TrimPrefix(w.submit("/runs/"+id, "/runs/"+id+"/rollback", ""), "/plans/")
		back := w.awaitEnd(w.apply(plan))
		assert.Equal(t, "changed", back.Status, back.Reason)
		for _, path := range []string{"/", "/runs/" + id, "/runs/" + back.ID} {
			assert.NotContains(t, w.get(path), `class="guest-down"`, path)
		}
	})
}

func TestScenarioAGuestThatWasStartedByHandIsNoLongerDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newUpgradeWorld(t)
		run := w.Begin(func(m *journal.Meta) { m.Cluster = "lab" })
		down := module.GuestDown{ID: 100, Guest: "vm 100", Node: "pve1", Cause: asfound.Crash, Why: "it crashed", Difference: true}
		run.Emit("", "", event.RunDone{Status: event.Failed, Summary: event.Summary{Judged: true, Down: []module.GuestDown{down}}})
		run.Kill()
		path := "/runs/" + run.ID()
		pass(time.Minute)
		assert.Regexp(t, `id="down(-now)?"`, w.get(path))

		require.NoError(t, w.lab.Lab.AddGuest(t.Context(), "pve1", guest.Spec{ID: 100, Running: true}))
		pass(90 * time.Second)
		assert.Contains(t, w.get(path), `id="outage-over"`)
		assert.NotRegexp(t, `id="down(-now)?"`, w.get(path))
	})
}
