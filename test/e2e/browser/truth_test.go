//go:build e2e

package browser

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/fleet/fleettest"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These tests write the journals of their runs. The tests of package web make the same runs on a simulated cluster.

var screenshots = flag.String("screenshots", "", "a folder that gets pictures of the pages")

const phoneWidth, phoneHeight = 375, 667

// visit is a phone that is signed in to the pages of a fleet.
type visit struct {
	browser
	base string
}

func signIn(t *testing.T, f *fleet.Fleet) visit {
	base, link := serve(t, f)
	v := visit{openBrowser(t), base}
	v.do(chromedp.EmulateViewport(phoneWidth, phoneHeight), chromedp.Navigate(link), chromedp.WaitReady("#clusters"))
	return v
}

func (v visit) open(path string) {
	v.t.Helper()
	v.do(chromedp.Navigate(v.base + path))
}

// press clicks the visible control with a label, and waits for the element next, which the page must not have yet.
func (v visit) press(label, next string) {
	v.t.Helper()
	v.do(chromedp.Click(fmt.Sprintf(`//*[self::a or self::button or self::summary][normalize-space() = %q]`, label)), chromedp.WaitVisible(next))
}

func (v visit) text(selector string) string {
	v.t.Helper()
	text, err := chromedp.Run(v.ctx, chromedp.Evaluate[string](fmt.Sprintf(`document.querySelector(%q)?.innerText ?? ""`, selector)))
	require.NoError(v.t, err)
	return text
}

func (v visit) isOnFirstScreen(selector string) bool {
	v.t.Helper()
	const script = `(e => !!e && e.checkVisibility() && scrollY + e.getBoundingClientRect().bottom <= %d)(document.querySelector(%q))`
	return v.holds(fmt.Sprintf(script, phoneHeight, selector))
}

// inspect checks the layout on a desktop and on the phone.
func (v visit) inspect(name string) {
	v.t.Helper()
	for _, width := range []int64{1280, phoneWidth} {
		v.do(chromedp.EmulateViewport(width, phoneHeight))
		assert.Empty(v.t, v.clipped(), "%s at %d points", name, width)
		if *screenshots != "" {
			picture, err := chromedp.Run(v.ctx, chromedp.CaptureScreenshot())
			require.NoError(v.t, err)
			require.NoError(v.t, os.WriteFile(filepath.Join(*screenshots, fmt.Sprintf("%s-%d.png", name, width)), picture, 0o600))
		}
	}
}

func upgrading(m *journal.Meta) { m.Runbook = rollbacks.UpgradeRunbook }

func TestAGuestThatIsDownIsOnTheFirstScreenOfAPhone(t *testing.T) {
	w := fleettest.New(t)
	end := event.Summary{
		Judged:   true,
		Rollback: &rollbacks.Report{Ahead: []string{"pve3"}},
		Nodes:    nodestate.Nodes{{Name: "pve1", State: nodestate.InService}, {Name: "pve3", State: nodestate.Upgraded}},
	}
	for id := 100; id < 104; id++ {
		end.Down = append(end.Down, module.GuestDown{
			ID: id, Guest: fmt.Sprintf("vm %d (customer-database-%[1]d)", id), Node: "pve3", Cause: asfound.Crash, Difference: true,
			Why: "it crashed: kvm[4711]: segfault at 0 ip 000055d0c0ffee00 error 4 in qemu-system-x86_64", Fix: fmt.Sprint("qm start ", id),
		})
	}
	run := w.Begin(upgrading)
	run.Emit("", "pve3", rollbacks.Installing{WayBack: true})
	run.Emit("", "", event.RunDone{Status: event.Failed, Summary: end})
	run.Kill()
	// The nodes do not answer, so the run's own verdict is the newest.
	v := signIn(t, w.Fleet)

	showsGuests := func(name string) {
		v.inspect(name)
		assert.Contains(t, v.text(".trouble h2"), "4 guests are down", name)
		assert.Regexp(t, `(?s)vm 100.*crashed.*qm start 100`, v.text(".guest-down"), name)
		assert.True(t, v.isOnFirstScreen(".guest-down .fix"), name)
		assert.True(t, v.isOnFirstScreen(".trouble .primary"), name)
	}
	showsGuests("down-overview")
	v.press("Review the run", "#down-now")
	showsGuests("down-run")
	v.press("2 more guests", "#down-now details .guest-down")
	assert.Contains(t, v.text("#down-now"), "qm start 103")
}

func TestARunNamesEachCrashAndRestart(t *testing.T) {
	w := fleettest.New(t)
	run := w.Begin(upgrading)
	for id := 100; id < 104; id++ {
		run.Emit("", "pve3", module.Downtime{Guest: fmt.Sprint("vm ", id), How: "crashed", Took: 20 * time.Second})
	}
	run.Emit("", "pve3", module.Downtime{Guest: "ct 200", How: "restarted", Took: 5 * time.Second})
	run.End(event.Failed)
	v := signIn(t, w.Fleet)

	v.open("/runs/" + run.ID())
	assert.Regexp(t, "vm 100 crashed.*vm 101 crashed.*vm 102 crashed.*vm 103 crashed.*ct 200 restarted", v.text("#run-summary"))
	assert.False(t, v.holds(`document.body.textContent.includes("restarted no guest")`))
}

func TestAStoppedRunIsFollowedThroughItsResume(t *testing.T) {
	w := fleettest.New(t)
	run := w.Begin(upgrading)
	run.Emit("", "pve1", event.UndoRegistered{ID: nodestate.DrainID("pve1"), Undo: module.Undo{Host: "pve1", Summary: "remove the drain record"}})
	v := signIn(t, w.Fleet)
	path := "/runs/" + run.ID()

	v.open(path)
	v.press("Cancel…", "#cancel form")
	v.press("Cancel the run", "#stopping")
	v.do(chromedp.Reload())
	assert.Equal(t, "stopping", v.text(".head .badge"))
	v.inspect("stopping")
	v.press("Stop immediately…", "#stop-now form")
	v.press("Stop immediately", "p.notice")
	cancellation, _ := run.Cancellation()
	require.True(t, cancellation.Now)
	run.End(event.Cancelled)

	v.open("/")
	v.do(chromedp.WaitVisible(".trouble"))
	v.press("Review the run", "#resume")

	resumed, _, err := w.Store.Resume(run.ID())
	require.NoError(t, err)
	defer func() { require.NoError(t, resumed.Close()) }()
	require.NoError(t, resumed.BeginResumeWait(journal.ResumeWait{Reason: "pve1 is still installing packages.", Cancellable: true}))
	v.do(chromedp.WaitVisible("#resume-wait"))
	assert.Equal(t, "running", v.text(".head .badge"))
	assert.Contains(t, v.text("#resume-wait"), "pve1 is still installing")
	v.inspect("resume-wait")
	v.press("Cancel the resume", "#stopping")
	_, cancelled := resumed.Cancellation()
	assert.True(t, cancelled)
}

func TestTheOverviewTellsAFailureFromARefusal(t *testing.T) {
	w := fleettest.New(t)
	patching := w.Finished(event.Failed, func(m *journal.Meta) { m.Runbook = "guest_upgrade" })
	rejected := w.Begin(upgrading)
	rejected.Emit("", "pve1", rollbacks.Installing{WayBack: true})
	rejected.Emit("", "pve2", event.Rejected{Block: "nodes", By: "ada"})
	rejected.End(event.Failed)
	v := signIn(t, w.Fleet)

	assert.Empty(t, v.text(".trouble"))
	assert.Equal(t, "rejected", v.text("#run-"+rejected.ID()+" .badge"))
	v.inspect("failed-patching")
	v.press("Review", "#verdict")
	assert.True(t, v.holds(`location.pathname === "/runs/`+patching+`"`))
	v.open("/runs/" + rejected.ID())
	assert.Contains(t, v.text("#verdict.warn"), "ada")
}

// newSingleNode serves a simulated node with a container that no policy lets stop.
func newSingleNode(t *testing.T) *fleettest.World {
	const site = `
cluster "prod" {
  node "pve1" { address = "192.0.2.11" }
}
schedule "monthly" {
  runbook = runbook.rolling_upgrade
  cluster = cluster.prod
  cron    = "0 2 1 * *"
}
`
	node := lab.HostSpec{Name: "pve1", Address: "192.0.2.11", PVE: "9.1.8", Subscription: "pve1c-0123456789"}
	l, err := lab.New(lab.Spec{Seed: 1, Speed: 100, Hosts: []lab.HostSpec{node}})
	require.NoError(t, err)
	ssh := labkit.SSH(t, l)
	require.NoError(t, l.AddGuest(t.Context(), node.Name, guest.Spec{ID: 200, Type: "lxc", Running: true}))
	connect := func(ctx context.Context, _ string) (transport.Conn, error) {
		return ssh.Dial(ctx, inventory.Host{Name: node.Name, Address: node.Address})
	}
	return fleettest.New(t, fleettest.Hosts(connect), func(cfg *fleet.Config) {
		text := site + strings.ReplaceAll(fleettest.Site[strings.Index(fleettest.Site, `runbook "hello"`):], "weekly", "greeting")
		require.NoError(t, os.WriteFile(filepath.Join(cfg.Sites.Files[0], "north", "site.hcl"), []byte(text), 0o600))
	})
}

func TestTheSchedulesPagesShowWhatIsWrong(t *testing.T) {
	w := newSingleNode(t)
	v := signIn(t, w.Fleet)

	v.open("/schedules")
	v.do(chromedp.WaitVisible(".obstacle"))
	assert.Contains(t, v.text(".obstacle"), "would be refused: guest:ct200")
	v.inspect("schedules")
	v.press("monthly", "#readiness")
	assert.Contains(t, v.text("#readiness"), "guest:ct200")
	v.inspect("schedule")

	v.press("Pause…", "#pause form")
	v.do(chromedp.SendKeys("[name=reason]", "audit"), chromedp.SendKeys("[name=until]", "2020-01-01"))
	v.press("Pause on all controllers", "#pause [role=alert]")
	assert.Contains(t, v.text("[role=alert]"), "2020-01-01 is in the past")
	v.inspect("pause")
	v.do(chromedp.SetValue("[name=until]", "48h"))
	v.press("Pause on all controllers", "#resume")
	schedule, err := w.Fleet.Schedule("north", "monthly")
	require.NoError(t, err)
	assert.Equal(t, "audit", schedule.Pause.Reason)

	require.NoError(t, os.WriteFile(filepath.Join(w.Dir, "site.hcl"), []byte(`schedule "monthly" {`), 0o600))
	w.Fleet.Reload(t.Context())
	v.open("/schedules")
	assert.Contains(t, v.text("main"), "site.hcl:1")
	assert.NotContains(t, v.text("main"), "No schedules")
	v.inspect("syntax")
}

func TestChangedArgumentsKeepTheAcceptanceAndReplaceThePlan(t *testing.T) {
	w := newSingleNode(t)
	v := signIn(t, w.Fleet)
	accept := []string{"guest_down:vm100"}
	first, err := w.Fleet.StartPlan("ada", fleet.PlanRequest{Site: "north", Runbook: "hello", Accept: accept})
	require.NoError(t, err)

	v.open("/plans/" + first.ID)
	v.do(chromedp.WaitVisible("#apply"))
	v.press("Change arguments", "#accepted")
	v.inspect("arguments")
	v.press("Plan", "#apply")
	v.inspect("plan")
	plans := w.Fleet.Plans()
	assert.Equal(t, accept, plans[0].Accept)
	assert.Equal(t, fleet.PlanReplaced, plans[1].State)

	v.open("/plans/" + first.ID)
	v.press("Go to the new plan", "#discard")
	v.press("Discard", ".head .badge.dim")
	v.open("/")
	assert.Empty(t, v.text("#attention"))
	for _, plan := range plans {
		_, err := w.Fleet.Apply("ada", plan.ID)
		assert.ErrorIs(t, err, fleet.ErrConflict)
	}
}
