package web

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/fleet/fleettest"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPagesWithoutRunsOrAnAnswer(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for path, want := range map[string]string{
			"/": "no route to host", "/clusters/north/prod": "no route to host", "/runs": "No runs yet", "/runs?q=x": "No run matches",
			"/plans": "Writes a greeting", "/runbooks/north/rolling_upgrade": `name="arg.soak"`, "/audit": "The audit log is empty",
			"/schedules": "Sun 2 Jan 02:00 UTC", "/schedules/north/weekly": "Sun 9 Jan 02:00 UTC", "/static/pages.css": report.PageCSS,
		} {
			assert.Contains(t, w.get(path), want, path)
		}
		for _, path := range []string{"/runs/x", "/runs/x/plan", "/runs/x/logs/y", "/plans/x", "/clusters/north/x", "/schedules/north/x", "/runbooks/north/x", "/static/x"} {
			assert.Equal(t, http.StatusNotFound, w.do(http.MethodGet, path, nil).Code, path)
		}
		require.NoError(t, os.WriteFile(filepath.Join(w.Dir, "more.hcl"), []byte("\nclustre {}\n"), 0o600))
		w.Fleet.Reload(t.Context())
		assert.Contains(t, w.get("/"), "more.hcl:2")
	})
}

func TestLookingOnlyReads(t *testing.T) {
	var administer []string
	for _, route := range new(Pages).Routes() {
		assert.True(t, strings.HasPrefix(route.Pattern, "GET ") || route.Role >= access.Operate, route.Pattern)
		assert.Equal(t, route.Pattern == "GET /static/{file}", route.Role == access.Public, route.Pattern)
		if route.Role == access.Administer {
			administer = append(administer, route.Pattern)
		}
	}
	assert.Equal(t, []string{"GET /audit", "POST /plans/{plan}", "POST /runs/{run}",
		"POST /plans/{plan}/apply", "POST /schedules/{site}/{name}/force"}, administer)
}

func TestAnswerNamesItsQuestion(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		run := w.Begin()
		path, first := pathOf("runs", run.ID()), run.Ask("pve2")
		action, stale := path+"/answer", w.get(path)
		assert.Contains(t, stale, "no route to host", "the cluster's health stands beside the question")
		assert.Regexp(t, `(?s)\(1\) Overview.*Waiting for you.*pve2.*id="clusters"`, w.get("/"))
		assert.Equal(t, http.StatusBadRequest, w.do(http.MethodPost, action, w.formOn(stale, action, "")).Code)
		assert.Contains(t, w.get(w.submit(path, action, "answer=approve")), "Your approval was recorded")
		assert.True(t, (<-first).Yes)

		second := run.Ask("pve3")
		assert.Equal(t, http.StatusConflict, w.do(http.MethodPost, action, w.formOn(stale, action, "answer=approve")).Code)
		w.submit(path, action, "answer=refuse")
		assert.False(t, (<-second).Yes)

		run.Kill()
		assert.Contains(t, w.get("/"), "its process is gone")
		assert.Equal(t, path, w.submit(path, path+"/resume", ""))
		assert.True(t, w.Orders()[0].Resume)
	})
}

func TestRevertingIsAdvisedOnlyAfterTheRun(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		run := w.Begin()
		run.Emit("greeting", "pve1", event.UndoRegistered{ID: "noout", Undo: module.Undo{Host: "pve1", State: "noout is set"}})
		path := pathOf("runs", run.ID())
		assert.Regexp(t, "(?s)Temporary changes.*noout is set", w.get(path))
		assert.NotContains(t, w.get(path), "To revert")
		run.End(event.Failed)
		assert.Regexp(t, "(?s)Left in place.*noout is set.*To revert", w.get(path))
	})
}

func TestWorkUnderWayIsNotShownAsLost(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		run := w.Begin()
		run.Emit("", "pve1", event.NodeStarted{Block: "nodes", Index: 1, Of: 3})
		run.Emit("greeting", "pve1", event.ChangeStarted{Change: module.Change{ID: "motd", Host: "pve1", Summary: "write it"}})
		run.Emit("", "", event.Paused{Block: "nodes", Reason: "soak"})
		assert.NotRegexp(t, "interrupted|outcome unknown|continued automatically", w.get("/runs/"+run.ID()))
		run.Kill()
		assert.Regexp(t, "(?s)outcome unknown.*interrupted", w.get("/runs/"+run.ID()))
	})
}

func TestPagingKeepsTheFilter(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		fleettest.Fill(t, w.Store.Dir, w.Dir, 70)
		w.Fleet.Reload(t.Context())
		var rows []int
		for path := "/runs?status=changed&site=north"; path != ""; {
			page := w.get(path)
			rows, path = append(rows, strings.Count(page, `<tr id="run-`)), linkOn(page, "next")
		}
		assert.Equal(t, []int{50, 13}, rows)
	})
}

func TestLogWindows(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		id := w.Finished(event.OK)
		var log []byte
		for i := range 1000 {
			log = fmt.Appendf(log, "line %03d %s\n", i, strings.Repeat("x", 190))
		}
		file, path := w.Store.LogFile(id, "pve1"), pathOf("runs", id, "logs", "pve1")
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
		require.NoError(t, os.WriteFile(file, log, 0o600))
		for rel, query := range map[string]string{"next": "?from=0", "prev": "?"} {
			lines := 0
			for query != "" {
				page := w.get(path + query)
				assert.Less(t, len(page), 70<<10)
				lines, query = lines+strings.Count(page, "\nline "), linkOn(page, rel)
			}
			assert.Equal(t, 1000, lines, rel)
		}
		assert.Contains(t, w.get(path+"?percent=50"), "<pre>\nline 500")
		assert.Equal(t, http.StatusBadRequest, w.do(http.MethodGet, path+"?from=x", nil).Code)
	})
}

func TestOddGuestNames(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		name := "guest\"><marquee>\u202e\u2066\x00\a\xff\r\n\ndata: </section>{{.}}" + strings.Repeat("W", 3000)
		run := w.Begin()
		run.Emit("", "pve1", event.NodeStarted{Block: "nodes", Index: 1, Of: 3})
		run.Emit("greeting", "pve1", module.Moved{Guest: name, From: "pve1", To: "pve2", Way: "live", Why: "drain"})
		run.Emit("greeting", "pve1", event.Output{Stream: "stdout", Line: name})
		run.Emit("greeting", "pve1", closedGate(name))
		require.NoError(t, w.pages.audit.Record(access.Entry{ID: "1", Act: "run.answer", Outcome: access.Failed, Details: map[string]string{"error": name}}))
		signIn, path := httptest.NewRecorder(), pathOf("runs", run.ID())
		w.pages.SignIn(signIn, w.request(t.Context(), http.MethodGet, "/", nil), http.StatusUnauthorized, access.SignInPage{Next: name, Problem: name})
		plan, err := w.pages.render(report.NewPlanPage(upgradePlan(name)), "plan-summary", "plan-details")
		require.NoError(t, err)

		for i, page := range []string{w.get(path), w.watch(path).shows(), w.get(path + "/logs/pve1"), w.get("/audit"), signIn.Body.String(), plan} {
			assert.Contains(t, page, "guest&#34;&gt;&lt;marquee&gt;", i)
			assert.NotContains(t, page, "<marquee", i)
			assert.False(t, strings.ContainsAny(page, "\u202e\u2066\x00\a\r"), i)
			assert.True(t, utf8.ValidString(page), i)
		}
	})
}

func upgradePlan(guest string) *engine.Plan {
	return &engine.Plan{
		Tasks: []engine.TaskPlan{{Step: "check", Hosts: []engine.HostPlan{
			{Host: "pve1", Changes: []module.Change{{Summary: "stop " + guest, Repair: "qm shutdown 100", Final: "no downgrade", Risk: module.RiskDisruptive}}},
			{Host: "pve2", Error: "refused", Refused: module.Refusals{{Decision: "old-machine", Saw: guest}, {Saw: "osd.3 is down"}}},
		}}},
		Blocks: []engine.BlockPlan{{Idle: map[string]string{"pve3": "up to date"}, Showing: &module.Showing{
			Title: "Evacuation", Tables: []module.Table{{Columns: []module.Column{{Name: "guest"}}, Rows: [][]string{{guest}}}},
		}}},
	}
}

func TestBlockedPlanShowsAllAndOffersNoApply(t *testing.T) {
	plan := upgradePlan("vm 100")
	blocked := fleet.Plan{State: fleet.PlanBlocked, Plan: plan, Outlook: report.NewPlanOutlook(plan)}
	page, err := New(nil, nil).render(view{Administer: true, Data: blocked}, "plan")
	require.NoError(t, err)
	assert.Regexp(t, "(?s)You decide: old-machine.*osd.3 is down.*will fix.*qm shutdown.*Changes that cannot be undone.*no downgrade.*cannot be applied"+
		".*may interrupt.*Evacuation.*vm 100.*pve3: up to date", page)
	assert.NotContains(t, page, "<form")
}

func TestAnApprovalCanBeWithdrawnUntilTheRunStarts(t *testing.T) {
	q := &schedule.Question{Due: time.Date(2030, 1, 6, 2, 0, 0, 0, time.UTC), By: "ann", Yes: true}
	render := func(state string, operate bool) string {
		s := fleet.Schedule{Site: "a", Name: "weekly", State: state, Question: q}
		page, err := New(nil, nil).render(view{Operate: operate, Data: scheduleData{Schedule: s}}, "schedule")
		require.NoError(t, err)
		return page
	}
	const action = "/schedules/a/weekly/answer"
	form := (&world{t: t}).formOn(render("approved", true), action, "answer=refuse")
	assert.Equal(t, "2030-01-06T02:00:00Z", form.Get("due"))
	assert.NotContains(t, render("approved", false), action)
	assert.NotContains(t, render("running", true), action)
}

func TestScheduleAsksForOneFiring(t *testing.T) {
	due := time.Date(2030, 1, 6, 2, 0, 0, 0, time.FixedZone("CET", 3600))
	s := fleet.Schedule{
		Site: "a b", Name: "weekly", State: "waiting", Question: &schedule.Question{Due: due},
		History: []schedule.Outcome{{Firing: schedule.Firing{Run: "R1"}, Status: event.Failed}},
	}
	p := New(nil, nil)
	page, err := p.render(view{Operate: true, Data: scheduleData{Schedule: s}}, "schedule")
	require.NoError(t, err)
	assert.Equal(t, "2030-01-06T02:00:00+01:00", (&world{t: t}).formOn(page, "/schedules/a%20b/weekly/answer", "").Get("due"))
	assert.Contains(t, page, `href="/runs/R1"`)
	page, err = p.render(view{Data: overviewData{Attention: 1, Asking: []fleet.Schedule{s}, Upcoming: []fleet.Schedule{s}}}, "overview")
	require.NoError(t, err)
	assert.Regexp(t, "(?s)needs an approval for Sun 6 Jan.*failed", page)
}

func TestPauseAndResumeOnTheLab(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := labkit.New(t, 3, nil)
		cluster.Form()
		w := newWorld(t, fleettest.Hosts(cluster.Conn))
		const weekly = "/schedules/north/weekly"
		assert.Contains(t, w.get(w.submit(weekly, weekly+"/pause", "until=48h&reason=stocktaking")), "stocktaking")
		assert.NotContains(t, w.get(w.submit(weekly, weekly+"/resume", "")), "stocktaking")
	})
}

func TestPlanAndApplyOnTheLab(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, fleettest.Hosts(labkit.New(t, 3, nil).Conn))
		assert.Regexp(t, "(?s)does not exist yet.*Updates.*Nodes.*pve3", w.get("/clusters/north/prod"))

		w.role = access.Operate
		const runbook = "/runbooks/north/hello"
		assert.Equal(t, http.StatusForbidden, w.do(http.MethodPost, "/plans", w.formOn(w.get(runbook), "/plans", "arg.word=x")).Code)
		plan := w.submit(runbook, "/plans", "arg.word=")
		pass(5 * time.Second)
		assert.Regexp(t, "(?s)Applying needs the role administer.*/etc/motd", w.get(plan))
		assert.Contains(t, w.get("/"), plan)
		assert.Contains(t, w.get("/plans"), plan)

		w.role = access.Administer
		w.submit(plan, plan+"/apply", "")
		pass(time.Second)
		run := pathOf("runs", w.Fleet.Plans()[0].Run)
		assert.Contains(t, w.get(plan), run)
		assert.Contains(t, w.get(run+"/plan"), "The approved plan for run")
		assert.Equal(t, http.StatusConflict, w.do(http.MethodPost, plan+"/apply", nil).Code)

		const weekly = "/schedules/north/weekly"
		for i, action := range []string{"/start", "/force"} {
			assert.Contains(t, w.submit(weekly, weekly+action, ""), "/runs/")
			assert.Equal(t, action == "/force", w.Orders()[1+i].Force)
			pass(time.Second)
		}
	})
}
