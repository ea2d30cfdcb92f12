package web

import (
	"net/http"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func (w *world) addStoppedUpgrade(lab string) (id string) {
	run := w.Begin(func(m *journal.Meta) {
		m.Runbook = rollbacks.UpgradeRunbook
		m.LabID = lab
		m.Arguments = []string{"policy=shutdown", "soak=1h"}
	})
	run.Emit("", "pve3", rollbacks.Installing{WayBack: true})
	run.Emit("", "", event.RunDone{Status: event.Failed, Summary: event.Summary{
		Refused:  module.Refusals{{Gate: module.IncidentGate, Code: reasons.Incident, Saw: "pve3: vm 101 crashed (2026-03-01 02:14:07 UTC)", Fix: "pxrun apply rollback"}},
		Remedy:   &remedy.Remedy{Accept: []string{"crash:pve3:vm101"}, Options: []remedy.Option{{Kind: remedy.KindAccept, Accept: []string{"crash:pve3:vm101"}}}},
		Rollback: &rollbacks.Report{Ahead: []string{"pve3"}},
		Nodes:    nodestate.Nodes{{Name: "pve1", State: nodestate.InService}, {Name: "pve3", State: nodestate.Upgraded}},
	}})
	run.Kill()
	return run.ID()
}

func TestPagesLeadThroughABadNight(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		id := w.addStoppedUpgrade("new")
		path := "/runs/" + id
		assert.Contains(t, w.get("/"), path+`">Review the run`)
		assert.Contains(t, w.get(path), "The upgrade stopped because of an incident (pve3: vm 101 crashed).")
		assert.Contains(t, w.get(path), "pve3: upgraded, in service")
		assert.Regexp(t, `class="actions">\s*<form id="rollback"`, w.get(path))
		w.submit(path, path+"/rollback", "")
		assert.Equal(t, map[string]string{"run": id, "policy": "shutdown"}, w.Fleet.Plans()[0].Values)

		w.role = access.Look
		assert.NotContains(t, w.get(path), `id="rollback"`)
		w.role = access.Administer

		offersNothing := func() {
			t.Helper()
			assert.NotRegexp(t, `id="(rollback|resume|remedy|again)"`, w.get(path))
		}
		back := w.Begin(func(m *journal.Meta) { m.Runbook = rollbacks.RunbookName })
		offersNothing()
		back.Emit("", "pve3", rollbacks.Restoring{Upgrades: []string{id}})
		assert.Contains(t, w.get(path), "rollback unfinished")
		back.End(event.Changed)
		pass(5 * time.Second)
		offersNothing()
		assert.NotRegexp(t, "pxrun resume|apply rollback", w.get(path))
		assert.Contains(t, w.get(path), "pve3: rolled back, in service")
		assert.NotContains(t, w.get("/"), "Review the run")
		for _, action := range []string{"/resume", "/rollback"} {
			assert.Equal(t, http.StatusConflict, w.do(http.MethodPost, path+action, nil).Code)
		}
	})
}

func TestChoicesFitTheSituation(t *testing.T) {
	upgrade := func(id, status string) fleet.Run {
		return fleet.Run{ID: id, Runbook: rollbacks.UpgradeRunbook, Status: status, Upgraded: []string{"pve3"}, Created: time.Now()}
	}
	for name, c := range map[string]struct {
		runs      []fleet.Run
		findings  []pve.Finding
		want      choices
		attention bool
	}{
		"failed":    {[]fleet.Run{upgrade("1", "failed")}, nil, choices{Rollback: true, RollbackFirst: true, Resume: true}, true},
		"incident":  {[]fleet.Run{upgrade("1", "failed")}, []pve.Finding{{Check: "incidents"}}, choices{Rollback: true, RollbackFirst: true}, true},
		"cancelled": {[]fleet.Run{upgrade("1", "cancelled")}, nil, choices{Rollback: true, Resume: true}, false},
		"succeeded": {[]fleet.Run{upgrade("1", "changed")}, nil, choices{}, false},
		"repeated":  {[]fleet.Run{upgrade("2", "changed"), upgrade("1", "failed")}, nil, choices{}, false},
	} {
		s := situation{Cluster: fleet.Cluster{Report: &health.Report{}}, runs: c.runs}
		s.Report.Findings = c.findings
		if len(c.runs) > 1 {
			c.want.Instead = c.runs[0]
		}
		require.Equal(t, c.want, s.choicesFor(fleet.RunDetail{Run: c.runs[len(c.runs)-1], CanResume: len(c.runs) == 1, CanRollBack: true}), name)
		require.Equal(t, c.attention, s.needsAttention(), name)
	}
}

func TestARunOfAnEarlierLabNeedsNoDecision(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		path := "/runs/" + w.addStoppedUpgrade("old")
		assert.NotContains(t, w.get("/"), "Review the run")
		assert.Contains(t, w.get(path), "in an earlier lab")
		assert.NotRegexp(t, `id="(rollback|resume|remedy)"|pxrun resume|apply rollback`, w.get(path))
	})
}

func TestASuccessIsNotShownWhileAGuestIsDown(t *testing.T) {
	back := fleet.Run{ID: "2", Runbook: rollbacks.RunbookName, State: journal.Over, Status: "changed", Began: true}
	down := pve.Finding{Severity: pve.Critical, Name: "guest_down:vm101"}
	accepted := pve.Finding{Severity: pve.Critical, Name: "guest_down:vm102", Accepted: "retired"}
	s := situation{Cluster: fleet.Cluster{Report: &health.Report{}}, runs: []fleet.Run{back}}
	s.Report.Findings = []pve.Finding{accepted, down, {Severity: pve.Critical, Name: "offline:pve1"}}
	s.Down = new(Pages).guestsDownIn(s)
	require.Equal(t, guestsDown{down}, s.Down)
	assert.True(t, s.needsAttention())

	d := runData{RunDetail: fleet.RunDetail{Run: back}, Verdict: "The rollback succeeded."}
	d.Report = report.PageView{Mark: "ok", Page: &report.Page{Nodes: nodestate.Nodes{{Name: "pve3", State: nodestate.RolledBack}}}}
	d = d.withGuestsDown(s)
	assert.Equal(t, s.Down, d.Down)
	assert.NotContains(t, d.Verdict, "succeeded")
	assert.NotEqual(t, "ok", d.Report.Mark)
}

func TestAFailedRunIsListedUntilItsRunbookHasRunAgain(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		patching := func(m *journal.Meta) { m.Runbook = "guest_upgrade" }
		row := `id="failed-` + w.Finished(event.Failed, patching)
		w.Finished(event.Changed)
		assert.Contains(t, w.get("/"), row)
		w.Finished(event.Changed, patching)
		assert.NotContains(t, w.get("/"), row)
	})
}
